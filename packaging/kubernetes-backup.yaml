# A continuous backup of the cluster in kubernetes.yaml; see docs/manual/BACKUP.md. Name the image and
# the bucket below. Put AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and AWS_REGION or AWS_ENDPOINT_URL
# into a secret: kubectl create secret generic quorate-backup --from-env-file FILE
apiVersion: apps/v1
kind: Deployment
metadata:
  name: quorate-backup
spec:
  # Two pods may write at once, as during a rolling update.
  replicas: 1
  selector:
    matchLabels: { app: quorate-backup }
  template:
    metadata:
      labels: { app: quorate-backup }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: { runAsNonRoot: true, runAsUser: 1000 }
      containers:
        - name: backup
          image: quorate:0.3.0
          # To encrypt, add --recipient=age1...
          args:
            - backup
            - run
            - s3://backups/prod
            - --keep=30d
            - --write-out=json
            - --endpoints=quorate-0.quorate-members:2379,quorate-1.quorate-members:2379,quorate-2.quorate-members:2379
          envFrom:
            - secretRef: { name: quorate-backup }
          securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false }
          resources:
            requests: { cpu: 100m, memory: 300Mi }
