# Three members on Kubernetes, rendered from the chart in helm/. Build the image with the Dockerfile
# beside this file and name it below. Clients call http://quorate:2379, and log in. First store
# root's password: kubectl create secret generic quorate-root --from-file password=FILE
# Use the chart for TLS, for an open cluster, and for shrinking. See docs/manual/OPERATING.md.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorate-peers
  labels:
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/name: quorate
spec:
  podSelector:
    matchLabels:
      app: "quorate"
      app.kubernetes.io/name: "quorate"
      app.kubernetes.io/instance: "quorate"
      app.kubernetes.io/component: member
  ingress:
    - ports: [{ port: 2379 }, { port: 2381 }]
    - ports: [{ port: 2380 }]
      from:
        - podSelector:
            matchLabels:
              app: "quorate"
              app.kubernetes.io/name: "quorate"
              app.kubernetes.io/instance: "quorate"
              app.kubernetes.io/component: member
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "quorate"
  labels:
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/name: quorate
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: "quorate"
      app.kubernetes.io/name: "quorate"
      app.kubernetes.io/instance: "quorate"
      app.kubernetes.io/component: member
---
apiVersion: v1
kind: Service
metadata:
  name: "quorate"
  labels:
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/name: quorate
spec:
  selector:
    app: "quorate"
    app.kubernetes.io/name: "quorate"
    app.kubernetes.io/instance: "quorate"
    app.kubernetes.io/component: member
  ports:
    - { name: client, port: 2379, targetPort: client }
---
# DNS names of the members. They must resolve before the members are ready.
apiVersion: v1
kind: Service
metadata:
  name: quorate-members
  labels:
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/name: quorate
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: "quorate"
    app.kubernetes.io/name: "quorate"
    app.kubernetes.io/instance: "quorate"
    app.kubernetes.io/component: member
  ports:
    - { name: client, port: 2379, targetPort: client }
    - { name: peer, port: 2380, targetPort: peer }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "quorate"
  labels:
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/name: quorate
spec:
  serviceName: quorate-members
  replicas: 3
  # Start all pods together, because the first one cannot become ready alone.
  podManagementPolicy: Parallel
  # This field cannot change. A StatefulSet adopts only pods that also have its name.
  selector:
    matchLabels: { app: "quorate" }
  template:
    metadata:
      labels:
        app: quorate
        app.kubernetes.io/component: member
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
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app: "quorate"
                    app.kubernetes.io/name: "quorate"
                    app.kubernetes.io/instance: "quorate"
                    app.kubernetes.io/component: member
      containers:
        - name: quorate
          image: "quorate:0.11.0"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          env:
            - { name: NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: POD_UID, valueFrom: { fieldRef: { fieldPath: metadata.uid } } }
            # For commands under `kubectl exec`.
            - name: QUORATE_ENDPOINTS
              value: http://$(NAME).quorate-members.$(NAMESPACE).svc.cluster.local:2379
            - { name: QUORATE_USER, value: root }
            - { name: QUORATE_PASSWORD_FILE, value: /etc/quorate/auth/password }
          args:
            - serve
            - --name=$(NAME)
            - --data-dir=/var/lib/quorate/data
            - --initial-advertise-peer-urls=http://$(NAME).quorate-members.$(NAMESPACE).svc.cluster.local:2380
            - --initial-cluster=quorate-0=http://quorate-0.quorate-members.$(NAMESPACE).svc.cluster.local:2380,quorate-1=http://quorate-1.quorate-members.$(NAMESPACE).svc.cluster.local:2380,quorate-2=http://quorate-2.quorate-members.$(NAMESPACE).svc.cluster.local:2380
            - --founding=all
            # A pod with an empty volume first looks for the running cluster, and joins it.
            - --join=http://quorate.$(NAMESPACE).svc.cluster.local:2379
            - --instance=$(POD_UID)
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(NAME).quorate-members.$(NAMESPACE).svc.cluster.local:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --initial-root-password-file=/etc/quorate/auth/password
            - --join-user=root
            - --join-password-file=/etc/quorate/auth/password
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          # Ports open when all founders have started.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            timeoutSeconds: 5
            failureThreshold: 6
          # A large deletion delays this probe at all members. They must stay in the Service.
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests:
              cpu: 200m
              memory: 512Mi
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorate }
            - { name: tmp, mountPath: /tmp }
            - { name: auth, mountPath: /etc/quorate/auth, readOnly: true }
      volumes:
        - { name: tmp, emptyDir: {} }
        - { name: auth, secret: { secretName: "quorate-root" } }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: "10Gi" }
