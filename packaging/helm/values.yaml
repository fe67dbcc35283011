# See docs/manual/KUBERNETES.md.

# For the `condition` of a chart that depends on this one.
enabled: true
# Objects are named RELEASE, RELEASE-nameOverride or fullnameOverride. The name cannot change later.
nameOverride: ''
fullnameOverride: ''
# The Services also demand the standard labels. Set it only when no pod of the 0.3.0 chart runs.
strictSelectors: false
commonLabels: {}
podLabels: {}
podAnnotations: {}

# Build it with packaging/Dockerfile.
image: quorate:0.4.0
imagePullSecrets: []
# 0, or from `founders` to 9.
replicas: 3
# The members that begin the cluster: 1, 3 or 5. It cannot change later.
founders: 3
# More flags of `quorate serve`.
args: []
clusterDomain: cluster.local
# Members listen on IPv6 too. Default: true, but `helm upgrade` keeps what the members do now.
ipv6: null

tls:
  # Secrets with tls.crt, tls.key and ca.crt. Without `secret` and `certManager`, there is no TLS.
  secret: ''
  # It needs an authority of its own. Default: the name of `secret`, followed by -peer.
  peerSecret: ''
  # cert-manager creates both authorities and both Secrets. `secret` defaults to RELEASE-tls.
  certManager: false
auth:
  # A Secret whose key `password` is root's password. Without it, nobody has to log in.
  secret: ''

storage:
  size: 10Gi
  className: ''
resources:
  requests: { cpu: 200m, memory: 512Mi }
# Set the two ids to null where the platform assigns them.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
priorityClassName: ''
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
# Default: members prefer different nodes.
affinity: {}
# Only members reach the peer port.
networkPolicy: true

backup:
  # Such as s3://backups/prod. Without it, there is no backup.
  to: ''
  # A Secret with the variables AWS_..., or a service account with a role.
  secret: ''
  serviceAccount: ''
  # To encrypt, add --recipient=age1...
  args: [--keep=30d]
  resources:
    requests: { cpu: 100m, memory: 300Mi }

restore:
  # The path of a snapshot, also one of etcd, in a volume claim that all pods can write to.
  from: ''
  claim: ''
  # More flags of `quorate snapshot restore`. `--bump-revision=0` keeps revisions and history.
  args: []

# For the Prometheus operator.
monitoring:
  podMonitor: false
  # --set-file monitoring.rules=packaging/prometheus-rules.yaml
  rules: ''
  labels: {}
