{{- $replicas := int .Values.replicas }}
{{- $tls := include "quorate.tls" . }}
{{- if and $replicas (lt $replicas (int .Values.founders)) }}
{{- fail (printf "replicas is %d, but the cluster has %v founders: give 0, or at least that many. A new cluster may set founders=1" $replicas .Values.founders) }}
{{- end }}
{{- if and .Values.tls.peerSecret (or (not $tls) (eq $tls .Values.tls.peerSecret)) }}
{{- fail "tls.peerSecret needs a different tls.secret, because a client's certificate must not admit a member" }}
{{- end }}
{{- if ne (empty .Values.restore.from) (empty .Values.restore.claim) }}
{{- fail "restore.from and restore.claim go together: give both" }}
{{- end }}
{{- if and .Values.backup.to (not (hasPrefix "s3://" .Values.backup.to)) }}
{{- fail "backup.to must begin with s3://, because the backup's pod has no volume" }}
{{- end }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,44}$" .Release.Name) }}
{{- fail "the release's name names a Service: give a letter, and up to 44 more letters, digits or dashes" }}
{{- end }}
