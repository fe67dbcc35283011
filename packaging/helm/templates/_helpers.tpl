{{/* The name of the Service and the StatefulSet, and so of the members and their volume claims. */}}
{{- define "quorate.fullname" -}}
{{- $name := .Values.nameOverride | default "" }}
{{- .Values.fullnameOverride | default (ternary .Release.Name (print .Release.Name "-" $name) (contains $name .Release.Name)) }}
{{- end }}

{{/* Helm reads a number in a file as a float, and would print a large one with an exponent. */}}
{{- define "quorate.text" -}}
{{ if kindIs "float64" . }}{{ toJson . }}{{ else }}{{ . }}{{ end }}
{{- end }}

{{/* This and the next three take a list: the context, the component, and perhaps more labels. */}}
{{- define "quorate.selectorLabels" -}}
{{- $ := first . -}}
app.kubernetes.io/name: {{ $.Values.nameOverride | default $.Chart.Name | quote }}
app.kubernetes.io/instance: {{ quote $.Release.Name }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}

{{- define "quorate.labels" -}}
{{- $labels := merge (include "quorate.selectorLabels" . | fromYaml) (index . 2 | default dict) ((first .).Values.commonLabels | default dict) }}
{{- range $name, $value := $labels }}{{ $_ := set $labels $name (include "quorate.text" $value) }}{{ end }}
{{- toYaml $labels }}
{{- end }}

{{- define "quorate.metadata" -}}
{{- $ := first . }}
{{- $more := dict "app.kubernetes.io/managed-by" $.Release.Service "app.kubernetes.io/version" $.Chart.AppVersion "helm.sh/chart" (print $.Chart.Name "-" $.Chart.Version | replace "+" "_" | trunc 63) -}}
namespace: {{ quote $.Release.Namespace }}
labels: {{- include "quorate.labels" (list $ (index . 1) (merge $more (index . 2 | default dict))) | nindent 2 }}
{{- end }}

{{- define "quorate.podMetadata" -}}
{{- $ := first . }}
{{- $component := index . 1 }}
{{- $app := print (include "quorate.fullname" $) (ternary "" (print "-" $component) (eq $component "member")) -}}
labels: {{- include "quorate.labels" (list $ $component (merge (dict "app" $app) ($.Values.podLabels | default dict))) | nindent 2 }}
{{- /* An annotation may inject a sidecar, which would keep a hook's Job from ending. */}}
{{- if and $.Values.podAnnotations (ne $component "shrink") }}
annotations:
  {{- range $name, $value := $.Values.podAnnotations }}
  {{ quote $name }}: {{ include "quorate.text" $value | quote }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The labels that select the members' pods, and no foreign pod with the same `app`. */}}
{{- define "quorate.members" -}}
app: {{ include "quorate.fullname" . | quote }}
{{ include "quorate.selectorLabels" (list . "member") }}
{{- end }}

{{/* The bytes of a size such as 10Gi, 2GB or 1e9. */}}
{{- define "quorate.bytes" -}}
{{- $number := regexFind "^[0-9.]+([eE][0-9]+)?" . }}
{{- $unit := trimPrefix $number . | trim | lower }}
{{- $bytes := float64 $number }}
{{- range until (get (dict "k" 1 "m" 2 "g" 3 "t" 4 "p" 5 "e" 6) (trunc 1 $unit) | default 0) }}
{{- $bytes = mulf $bytes (ternary 1024 1000 (contains "i" $unit)) }}
{{- end }}
{{- int64 $bytes }}
{{- end }}

{{/* The Secret of the client port; empty without TLS. */}}
{{- define "quorate.tls" -}}
{{ .Values.tls.secret | default (ternary (print (include "quorate.fullname" $) "-tls") "" .Values.tls.certManager) }}
{{- end }}

{{- define "quorate.peerTls" -}}
{{ .Values.tls.peerSecret | default (print (include "quorate.tls" .) "-peer") }}
{{- end }}

{{- define "quorate.scheme" -}}
http{{ if include "quorate.tls" . }}s{{ end }}
{{- end }}

{{/* Follows a pod's name. The kubelet fills in the variable, so a rendering suits any namespace. */}}
{{- define "quorate.domain" -}}
{{ include "quorate.fullname" $ }}-members.$(NAMESPACE).svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The founders' client URLs. These pods exist at every size. */}}
{{- define "quorate.endpoints" -}}
{{- range $n := until (int .Values.founders) -}}
{{ if $n }},{{ end }}{{ include "quorate.scheme" $ }}://{{ include "quorate.fullname" $ }}-{{ $n }}.{{ include "quorate.domain" $ }}:2379
{{- end }}
{{- end }}

{{/* The flags that `serve` and `snapshot restore` share. */}}
{{- define "quorate.identity" -}}
{{- $scheme := include "quorate.scheme" . }}
{{- $domain := include "quorate.domain" . }}
{{- $founders := list }}
{{- range until (int .Values.founders) }}
{{- $name := printf "%s-%d" (include "quorate.fullname" $) . }}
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
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- range $name := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $name }}
{{ $name }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{- define "quorate.container" -}}
image: {{ quote .Values.image }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
env:
  - { name: NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
  - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
  - { name: POD_UID, valueFrom: { fieldRef: { fieldPath: metadata.uid } } }
{{- end }}
