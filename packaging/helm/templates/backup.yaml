{{- if .Values.backup.to -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "quorate.fullname" $ }}-backup
  {{- include "quorate.metadata" (list $ "backup" dict) | nindent 2 }}
spec:
  # Two pods may write at once, as during a rolling update.
  replicas: {{ min 1 .Values.replicas }}
  selector:
    matchLabels: { app: {{ include "quorate.fullname" $ }}-backup }
  template:
    metadata: {{- include "quorate.podMetadata" (list $ "backup") | nindent 6 }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      {{- with .Values.backup.serviceAccount }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      containers:
        - name: backup
          {{- include "quorate.container" . | nindent 10 }}
          args:
            - backup
            - run
            - {{ quote .Values.backup.to }}
            - --write-out=json
            {{- include "quorate.clientFlags" . | nindent 12 }}
            # A later --keep replaces this one.
            - --keep=30d
            {{- range .Values.backup.args }}
            - {{ include "quorate.text" . | quote }}
            {{- end }}
          {{- with .Values.backup.secret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          resources: {{- toYaml .Values.backup.resources | nindent 12 }}
          volumeMounts: {{- include "quorate.mounts" . | nindent 12 }}
      volumes: {{- include "quorate.clientVolumes" . | nindent 8 }}
{{- end }}
