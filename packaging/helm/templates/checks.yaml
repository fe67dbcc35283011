{{- $replicas := int .Values.replicas }}
{{- $tls := include "quorate.tls" . }}
{{- if and $replicas (lt $replicas (int .Values.founders)) }}
{{- fail (printf "replicas is %d, but the cluster has %v founders: give 0, or at least that many. A new cluster may set founders=1" $replicas .Values.founders) }}
{{- end }}
{{- if not (or .Values.auth.secret .Values.auth.open) }}
{{- fail "without logins, every pod could read and change all data: set auth.secret to a Secret with root's password, or set auth.open=true if the cluster shall be or stay open" }}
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
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,43}[a-z0-9])?$" (include "quorate.fullname" $)) }}
{{- fail "the release's name, or fullnameOverride, names a Service: give a letter, and up to 44 more letters, digits or dashes" }}
{{- end }}
{{- /* `lookup` finds nothing under `helm template`. */}}
{{- $name := include "quorate.fullname" . }}
{{- /*
Aliases of this chart share the map `.Release`, and nothing else. The alias cannot be part of the
default name, because an existing release would then move to empty volumes.
*/}}
{{- $taken := print "quorate/" $name }}
{{- with get .Release $taken }}
{{- fail (printf "the dependencies %s and %s both name their objects %s: give the new one its own name, as with %s.fullnameOverride=%s-%s" . $.Chart.Name $name . $name (lower .)) }}
{{- end }}
{{- $_ := set .Release $taken .Chart.Name }}
{{- $claim := printf "data-%s-0" $name }}
{{- if and .Release.IsInstall .Values.restore.from }}
{{- if lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim }}
{{- fail (printf "restore.from needs empty volumes, but the claim %s exists: delete the old claims and the .restored files, or choose another name" $claim) }}
{{- end }}
{{- end }}
{{- if .Release.IsUpgrade }}
{{- $own := list }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $isOfChart := dig "labels" "helm.sh/chart" "" .metadata | hasPrefix (print $.Chart.Name "-") }}
{{- if and $isOfChart (eq (dig "annotations" "meta.helm.sh/release-name" "" .metadata) $.Release.Name) (eq (first .spec.template.spec.containers).name "quorate") }}
{{- $own = append $own .metadata.name }}
{{- end }}
{{- end }}
{{- if and $own (not (has $name $own)) }}
{{- fail (printf "the name %s would begin an empty cluster on new volumes: set fullnameOverride=%s" $name (first $own)) }}
{{- end }}
{{- end }}
