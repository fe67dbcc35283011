# A continuous backup of the cluster in kubernetes.yaml; see docs/manual/BACKUP.md. Name the image and
# the bucket below. Put AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and AWS_REGION or AWS_ENDPOINT_URL
# into a secret: kubectl create secret generic quorate-backup --from-env-file FILE
# It is rendered from the chart in helm/. To encrypt, add --recipient=age1...
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: quorate-backup
  labels:
    app.kubernetes.io/component: backup
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/name: quorate
spec:
  # Two pods may write at once, as during a rolling update.
  replicas: 1
  selector:
    matchLabels: { app: quorate-backup }
  template:
    metadata:
      labels:
        app: quorate-backup
        app.kubernetes.io/component: backup
        app.kubernetes.io/instance: quorate
        app.kubernetes.io/name: quorate
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: backup
          image: "quorate:0.11.0"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          env:
            - { name: NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: POD_UID, valueFrom: { fieldRef: { fieldPath: metadata.uid } } }
          args:
            - backup
            - run
            - "s3://backups/prod"
            - --write-out=json
            - --endpoints=http://quorate-0.quorate-members.$(NAMESPACE).svc.cluster.local:2379,http://quorate-1.quorate-members.$(NAMESPACE).svc.cluster.local:2379,http://quorate-2.quorate-members.$(NAMESPACE).svc.cluster.local:2379
            - --user=root
            - --password-file=/etc/quorate/auth/password
            # A later --keep replaces this one.
            - --keep=30d
          envFrom:
            - secretRef: { name: "quorate-backup" }
          resources:
            requests:
              cpu: 100m
              memory: 300Mi
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            - { name: auth, mountPath: /etc/quorate/auth, readOnly: true }
      volumes:
        - { name: tmp, emptyDir: {} }
        - name: auth
          secret: { secretName: "quorate-root", optional: true }
