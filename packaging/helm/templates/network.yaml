apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  selector: { app: {{ .Release.Name }} }
  ports:
    - { name: client, port: 2379 }
---
# DNS names of the members. They must resolve before the members are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-members
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: {{ .Release.Name }} }
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
{{- if .Values.networkPolicy }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}-peers
spec:
  podSelector:
    matchLabels: { app: {{ .Release.Name }} }
  ingress:
    - ports: [{ port: 2379 }, { port: 2381 }]
    - ports: [{ port: 2380 }]
      from:
        - podSelector:
            matchLabels: { app: {{ .Release.Name }} }
{{- end }}
