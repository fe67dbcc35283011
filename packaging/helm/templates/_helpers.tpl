{{/* The Secret of the client port; empty without TLS. */}}
{{- define "quorate.tls" -}}
{{ .Values.tls.secret | default (ternary (print .Release.Name "-tls") "" .Values.tls.certManager) }}
{{- end }}

{{- define "quorate.peerTls" -}}
{{ .Values.tls.peerSecret | default (print (include "quorate.tls" .) "-peer") }}
{{- end }}

{{- define "quorate.scheme" -}}
http{{ if include "quorate.tls" . }}s{{ end }}
{{- end }}

{{/* Follows a pod's name. The kubelet fills in the variable, so a rendering suits any namespace. */}}
{{- define "quorate.domain" -}}
{{ .Release.Name }}-members.$(NAMESPACE).svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The founders' client URLs. These pods exist at every size. */}}
{{- define "quorate.endpoints" -}}
{{- range $n := until (int .Values.founders) -}}
{{ if $n }},{{ end }}{{ include "quorate.scheme" $ }}://{{ $.Release.Name }}-{{ $n }}.{{ include "quorate.domain" $ }}:2379
{{- end }}
{{- end }}

{{/* The flags that `serve` and `snapshot restore` share. */}}
{{- define "quorate.identity" -}}
{{- $scheme := include "quorate.scheme" . }}
{{- $domain := include "quorate.domain" . }}
{{- $founders := list }}
{{- range until (int .Values.founders) }}
{{- $name := printf "%s-%d" $.Release.Name . }}
{{- $founders = append $founders (printf "%s=%s://%s.%s:2380" $name $scheme $name $domain) }}
{{- end -}}
- --name=$(NAME)
- --data-dir=/var/lib/quorate/data
- --initial-advertise-peer-urls={{ $scheme }}://$(NAME).{{ $domain }}:2380
- --initial-cluster={{ join "," $founders }}
{{- end }}

{{/* The flags of a command that calls the cluster as root. */}}
{{- define "quorate.clientFlags" -}}
- --endpoints={{ include "quorate.endpoints" . }}
{{- if include "quorate.tls" . }}
- --cacert=/etc/quorate/tls/ca.crt
{{- end }}
{{- if .Values.auth.secret }}
- --user=root
- --password-file=/etc/quorate/auth/password
{{- end }}
{{- end }}

{{- define "quorate.mounts" -}}
- { name: tmp, mountPath: /tmp }
{{- if include "quorate.tls" . }}
- { name: tls, mountPath: /etc/quorate/tls, readOnly: true }
{{- end }}
{{- if .Values.auth.secret }}
- { name: auth, mountPath: /etc/quorate/auth, readOnly: true }
{{- end }}
{{- end }}

{{/* Clients get no private key. Argo CD runs the hook before the first sync has made the Secrets. */}}
{{- define "quorate.clientVolumes" -}}
- { name: tmp, emptyDir: {} }
{{- with include "quorate.tls" . }}
- name: tls
  secret: { secretName: {{ quote . }}, optional: true, items: [{ key: ca.crt, path: ca.crt }] }
{{- end }}
{{- with .Values.auth.secret }}
- name: auth
  secret: { secretName: {{ quote . }}, optional: true }
{{- end }}
{{- end }}

{{- define "quorate.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $name := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $name }}
{{ $name }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{- define "quorate.container" -}}
image: {{ .Values.image }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
env:
  - { name: NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
  - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
  - { name: POD_UID, valueFrom: { fieldRef: { fieldPath: metadata.uid } } }
{{- end }}
