{{- $name := include "quorate.fullname" . }}
{{- $scheme := include "quorate.scheme" . }}
{{- $tls := include "quorate.tls" . -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ quote $name }}
  {{- include "quorate.metadata" (list $ "member" dict) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "quorate.members" $ | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote $name }}
  {{- include "quorate.metadata" (list $ "member" dict) | nindent 2 }}
spec:
  serviceName: {{ $name }}-members
  replicas: {{ .Values.replicas }}
  # Start all pods together, because the first one cannot become ready alone.
  podManagementPolicy: Parallel
  # This field cannot change. A StatefulSet adopts only pods that also have its name.
  selector:
    matchLabels: { app: {{ quote $name }} }
  template:
    metadata: {{- include "quorate.podMetadata" (list $ "member") | nindent 6 }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "quorate.members" $ | nindent 20 }}
        {{- end }}
      {{- with .Values.restore.from }}
      initContainers:
        - name: restore
          {{- include "quorate.container" $ | nindent 10 }}
            {{- if $.Values.holdFeatureLevel }}
            - { name: QUORATE_HOLD_FEATURE_LEVEL, value: 'true' }
            {{- end }}
          args:
            - snapshot
            - restore
            - {{ print "/restore/" . | quote }}
            - {{ print "--once=/restore/" . ".$(NAMESPACE).$(NAME).restored" | quote }}
            {{- include "quorate.identity" $ | nindent 12 }}
            {{- range $.Values.restore.args }}
            - {{ include "quorate.text" . | quote }}
            {{- end }}
          resources: {{- toYaml $.Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorate }
            - { name: restore, mountPath: /restore }
            - { name: tmp, mountPath: /tmp }
      {{- end }}
      containers:
        - name: quorate
          {{- include "quorate.container" . | nindent 10 }}
            {{- if not .Values.auth.secret }}
            # The cluster is open, and pods may have public addresses.
            - { name: QUORATE_TRUSTED_NETWORKS, value: '0.0.0.0/0{{ if ne (toString .Values.ipv6) "false" }},::/0{{ end }}' }
            {{- end }}
            {{- if .Values.holdFeatureLevel }}
            # A variable, because an older image would refuse the flag.
            - { name: QUORATE_HOLD_FEATURE_LEVEL, value: 'true' }
            {{- end }}
            # For commands under `kubectl exec`.
            - name: QUORATE_ENDPOINTS
              value: {{ $scheme }}://$(NAME).{{ include "quorate.domain" . }}:2379
            {{- if $tls }}
            - { name: QUORATE_CACERT, value: /etc/quorate/tls/ca.crt }
            {{- end }}
            {{- if .Values.auth.secret }}
            - { name: QUORATE_USER, value: root }
            - { name: QUORATE_PASSWORD_FILE, value: /etc/quorate/auth/password }
            {{- end }}
          args:
            - serve
            {{- include "quorate.identity" . | nindent 12 }}
            - --founding={{ if .Values.restore.from }}never{{ else }}all{{ end }}
            # A pod with an empty volume first looks for the running cluster, and joins it.
            - --join={{ $scheme }}://{{ $name }}.$(NAMESPACE).svc.{{ .Values.clusterDomain }}:2379
            - --instance=$(POD_UID)
            - --listen-client-urls={{ $scheme }}://0.0.0.0:2379
            - --advertise-client-urls={{ $scheme }}://$(NAME).{{ include "quorate.domain" . }}:2379
            - --listen-peer-urls={{ $scheme }}://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            {{- if $tls }}
            - --cert-file=/etc/quorate/tls/tls.crt
            - --key-file=/etc/quorate/tls/tls.key
            - --trusted-ca-file=/etc/quorate/tls/ca.crt
            - --client-cert-optional
            - --peer-cert-file=/etc/quorate/peer/tls.crt
            - --peer-key-file=/etc/quorate/peer/tls.key
            - --peer-trusted-ca-file=/etc/quorate/peer/ca.crt
            {{- end }}
            {{- if .Values.auth.secret }}
            - --initial-root-password-file=/etc/quorate/auth/password
            - --join-user=root
            - --join-password-file=/etc/quorate/auth/password
            {{- end }}
            {{- range .Values.args }}
            - {{ include "quorate.text" . | quote }}
            {{- end }}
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
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorate }
            {{- include "quorate.mounts" . | nindent 12 }}
            {{- if $tls }}
            - { name: peer, mountPath: /etc/quorate/peer, readOnly: true }
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- if $tls }}
        - { name: tls, secret: { secretName: {{ quote $tls }} } }
        - { name: peer, secret: { secretName: {{ include "quorate.peerTls" . | quote }} } }
        {{- end }}
        {{- with .Values.auth.secret }}
        - { name: auth, secret: { secretName: {{ quote . }} } }
        {{- end }}
        {{- with .Values.restore.claim }}
        - { name: restore, persistentVolumeClaim: { claimName: {{ quote . }} } }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
        {{- if ne (int .Values.founders) 3 }}
        # Kubernetes refuses a change of this field. Other founders could begin a second cluster.
        annotations: { quorate/founders: {{ quote .Values.founders }} }
        {{- end }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ ternary "" . (eq . "-") | quote }}
        {{- end }}
        resources:
          requests: { storage: {{ quote .Values.storage.size }} }
