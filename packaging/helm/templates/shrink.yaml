{{- /*
Members leave before their pods stop. The second run finds those that the first could not: the
cluster had no pods, or a pod was recreated in between. With 0 replicas, all members stay.
*/}}
{{- if int .Values.replicas }}
{{- range $when := list "pre" "post" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "quorate.fullname" $ }}-shrink-{{ $when }}
  {{- include "quorate.metadata" (list $ "shrink" dict) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $when }}-upgrade,{{ $when }}-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 4
  template:
    metadata: {{- include "quorate.podMetadata" (list $ "shrink") | nindent 6 }}
    spec:
      restartPolicy: Never
      {{- include "quorate.pod" $ | nindent 6 }}
      containers:
        - name: shrink
          {{- include "quorate.container" $ | nindent 10 }}
          args:
            - member
            - shrink
            - {{ include "quorate.fullname" $ }}-
            - {{ quote $.Values.replicas }}
            {{- if eq $when "pre" }}
            - --if-running
            {{- end }}
            {{- include "quorate.clientFlags" $ | nindent 12 }}
          resources:
            requests: { cpu: 50m, memory: 128Mi }
          volumeMounts: {{- include "quorate.mounts" $ | nindent 12 }}
      volumes: {{- include "quorate.clientVolumes" $ | nindent 8 }}
{{- end }}
{{- end }}
