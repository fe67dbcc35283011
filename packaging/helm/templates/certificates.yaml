{{- if .Values.tls.certManager }}
{{- $name := include "quorate.fullname" . }}
{{- $namespace := .Release.Namespace -}}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-self-signed
  {{- include "quorate.metadata" (list $ "member" dict) | nindent 2 }}
spec:
  selfSigned: {}
{{- range $port, $secret := dict "client" (include "quorate.tls" .) "peer" (include "quorate.peerTls" .) }}
{{- $authority := printf "%s-%s-ca" $name $port }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $authority }}
  {{- include "quorate.metadata" (list $ "member" dict) | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $authority }}
  secretName: {{ $authority }}
  duration: 87600h
  privateKey: { algorithm: ECDSA, rotationPolicy: Never }
  issuerRef: { name: {{ $name }}-self-signed }
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $authority }}
  {{- include "quorate.metadata" (list $ "member" dict) | nindent 2 }}
spec:
  ca: { secretName: {{ $authority }} }
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-{{ $port }}
  {{- include "quorate.metadata" (list $ "member" dict) | nindent 2 }}
spec:
  secretName: {{ quote $secret }}
  # It is renewed before the members' warning, which begins 30 days before the end.
  duration: 2160h
  renewBefore: 1080h
  privateKey: { algorithm: ECDSA }
  usages: [digital signature, server auth, client auth]
  issuerRef: { name: {{ $authority }} }
  dnsNames:
    - '*.{{ $name }}-members.{{ $namespace }}.svc.{{ $.Values.clusterDomain }}'
    {{- if eq $port "client" }}
    - {{ quote $name }}
    - {{ $name }}.{{ $namespace }}
    - {{ $name }}.{{ $namespace }}.svc
    - {{ $name }}.{{ $namespace }}.svc.{{ $.Values.clusterDomain }}
    # For kubectl port-forward.
    - localhost
    {{- end }}
{{- end }}
{{- end }}
