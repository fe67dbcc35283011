apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.fullname" $ | quote }}
  {{- include "quorate.metadata" (list $ "member" dict) | nindent 2 }}
spec:
  selector: {{- include "quorate.members" . | nindent 4 }}
  ports:
    - { name: client, port: 2379, targetPort: client }
---
# DNS names of the members. They must resolve before the members are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.fullname" $ }}-members
  {{- include "quorate.metadata" (list $ "member" dict) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "quorate.members" . | nindent 4 }}
  ports:
    - { name: client, port: 2379, targetPort: client }
    - { name: peer, port: 2380, targetPort: peer }
{{- if .Values.networkPolicy }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "quorate.fullname" $ }}-peers
  {{- include "quorate.metadata" (list $ "member" dict) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "quorate.members" $ | nindent 6 }}
  ingress:
    - ports: [{ port: 2379 }, { port: 2381 }]
    - ports: [{ port: 2380 }]
      from:
        - podSelector:
            matchLabels: {{- include "quorate.members" $ | nindent 14 }}
{{- end }}
