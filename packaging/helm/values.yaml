# See docs/manual/OPERATING.md. The table in docs/reference/CHART.md is made from this file.

# The switch for the `condition` of a chart that depends on this one.
enabled: true
# Names the objects RELEASE-nameOverride instead of RELEASE. The name cannot change later.
nameOverride: ''
# The whole name of the objects. It cannot change later.
fullnameOverride: ''
# More labels for all objects and pods.
commonLabels: {}
# More labels for the pods.
podLabels: {}
# Annotations for the pods of members and backup.
podAnnotations: {}

# The container image. Build it with packaging/Dockerfile.
image: quorate:0.11.0
# Secrets for the image's registry, each as `{ name: SECRET }`.
imagePullSecrets: []
# The number of members: 0, or from `founders` to 9.
replicas: 3
# The number of members that bootstrap the cluster: 1, 3 or 5. It cannot change later.
founders: 3
# More flags of `quorate serve`.
args: []
# The DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local
# With `auth.open`, `false` refuses the callers that have a public IPv6 address.
ipv6: true
# Keeps the feature level after an upgrade, so that `helm rollback` stays possible.
holdFeatureLevel: false

tls:
  # The client port's Secret, with tls.crt, tls.key and ca.crt. Without it or `certManager`, there
  # is no TLS.
  secret: ''
  # The peer port's Secret, from another CA. Default: the name of `secret`, followed by -peer.
  peerSecret: ''
  # cert-manager creates both CAs and both Secrets. `secret` then defaults to RELEASE-tls.
  certManager: false
auth:
  # A Secret whose key `password` is root's password. The chart needs it, or `open`.
  secret: ''
  # Without `secret`, lets everybody who reaches a member read and change all data.
  open: false

storage:
  # The size of each member's PVC. Keep it well above `--quota-backend-bytes`.
  size: 10Gi
  # The StorageClass of the PVCs. Empty means the cluster's default, and `-` means none.
  className: ''
# The requests and limits of a member's container.
resources:
  requests: { cpu: 200m, memory: 512Mi }
# The security context of all pods. Set the two ids to null where the platform assigns them.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
# The PriorityClass of all pods.
priorityClassName: ''
# Constraints that spread the members, such as over zones.
topologySpreadConstraints: []
# The node selector of all pods.
nodeSelector: {}
# The tolerations of all pods.
tolerations: []
# The members' affinity. By default, they prefer different nodes.
affinity: {}
# Creates a NetworkPolicy that lets only members reach the peer port.
networkPolicy: true

backup:
  # The archive of a continuous backup, such as s3://backups/prod. Without it, there is no backup.
  to: ''
  # A Secret with the `AWS_...` variables for the archive.
  secret: ''
  # A ServiceAccount whose role may use the archive.
  serviceAccount: ''
  # More flags of `quorate backup run`. To encrypt, add `--recipient=age1...`. The archive
  # keeps 30 days, unless you add another `--keep`.
  args: []
  # The requests and limits of the backup's container.
  resources:
    requests: { cpu: 100m, memory: 300Mi }

restore:
  # The path of a snapshot of Quorate or etcd, inside `restore.claim`.
  from: ''
  # A ReadWriteMany PVC that holds the snapshot.
  claim: ''
  # More flags of `quorate snapshot restore`. `--bump-revision=0` lets the revisions continue.
  args: []

monitoring:
  # Creates a PodMonitor for the Prometheus operator.
  podMonitor: false
  # Creates a PrometheusRule: `--set-file monitoring.rules=packaging/prometheus-rules.yaml`.
  rules: ''
  # The labels by which Prometheus selects the PodMonitor and the PrometheusRule.
  labels: {}
