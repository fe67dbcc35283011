{{- if .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "quorate.fullname" $ | quote }}
  {{- include "quorate.metadata" (list $ "member" $.Values.monitoring.labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "quorate.members" $ | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
{{- end }}
{{- with .Values.monitoring.rules }}
{{- $groups := (fromYaml .).groups | required "monitoring.rules has no groups: give the file with --set-file" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "quorate.fullname" $ | quote }}
  {{- include "quorate.metadata" (list $ "member" $.Values.monitoring.labels) | nindent 2 }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
