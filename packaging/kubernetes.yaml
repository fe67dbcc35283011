# Three members on Kubernetes. Build the image with the Dockerfile beside this file and name it below.
# Clients call http://quorate:2379. There is no access control: add a NetworkPolicy, or TLS
# (docs/manual/SECURITY.md). To grow, raise `replicas` and change nothing else. To shrink, see "In
# containers" in docs/manual/OPERATING.md.
#
# If the volumes of a majority are lost: set `replicas` to 0, run `quorate recover --yes --data-dir
# /var/lib/quorate/data` in a pod that mounts the survivor's claim, and set `replicas` back.
apiVersion: v1
kind: Service
metadata:
  name: quorate
spec:
  selector: { app: quorate }
  ports:
    - { name: client, port: 2379 }
---
# DNS names of the members. They must resolve before the members are ready.
apiVersion: v1
kind: Service
metadata:
  name: quorate-members
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: quorate }
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: quorate }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
spec:
  serviceName: quorate-members
  replicas: 3
  # Start all pods together, because the first one cannot become ready alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: quorate }
  template:
    metadata:
      labels: { app: quorate }
    spec:
      terminationGracePeriodSeconds: 30
      securityContext: { runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000 }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: quorate }
      containers:
        - name: quorate
          image: quorate:0.3.0
          args:
            - serve
            - --name=$(NAME)
            - --data-dir=/var/lib/quorate/data
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(NAME).quorate-members:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --initial-advertise-peer-urls=http://$(NAME).quorate-members:2380
            - --initial-cluster=quorate-0=http://quorate-0.quorate-members:2380,quorate-1=http://quorate-1.quorate-members:2380,quorate-2=http://quorate-2.quorate-members:2380
            - --founding=all
            # A pod with an empty volume first looks for the running cluster, and joins it.
            - --join=http://quorate:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
          env:
            - name: NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          # Ports open when a majority has been started.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
          resources:
            requests: { cpu: 200m, memory: 512Mi }
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorate }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
