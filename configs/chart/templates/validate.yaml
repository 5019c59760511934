{{- /* The rules between values, which the schema would explain poorly. */}}
{{- if not (regexMatch "^[a-z]" (include "gryadka.fullname" .)) }}
{{- fail "a Service's name must begin with a letter; choose another release name, or set fullnameOverride" }}
{{- end }}
{{- with .Values }}
{{- $places := list .backup.existingClaim .backup.s3.path | compact | len }}
{{- $isRaft := eq .protocol "raft" }}
{{- if and (or .backup.enabled .restore.from) (ne $places 1) }}
{{- fail "backups and restores need exactly one of backup.existingClaim and backup.s3.path" }}
{{- end }}
{{- if and .auth.users (not .auth.existingSecret) }}
{{- fail "auth.users needs auth.existingSecret, which holds the passwords" }}
{{- end }}
{{- $names := list }}
{{- range .auth.users }}
{{- $names = append $names (lower .name) }}
{{- if and (not $isRaft) (regexMatch "^/|/$|//" (.prefix | default "")) }}
{{- fail "with protocol=caspaxos, a prefix in auth.users is a key or directory, without a slash at either end" }}
{{- end }}
{{- end }}
{{- if ne (len $names) (len (uniq $names)) }}
{{- fail "auth.users lists a name twice" }}
{{- end }}
{{- $variables := list "POD" "NAMESPACE" "DOMAIN" }}
{{- range .extraEnv }}
{{- if has .name $variables }}
{{- fail (printf "extraEnv would set %s a second time; the chart itself sets POD, NAMESPACE and DOMAIN" .name) }}
{{- end }}
{{- $variables = append $variables .name }}
{{- end }}
{{- if and .tls.clientCertAuth (not (and $isRaft .tls.existingSecret)) }}
{{- fail "tls.clientCertAuth needs tls.existingSecret and protocol=raft" }}
{{- end }}
{{- if and (not .hooks.enabled) (or (not $isRaft) .auth.existingSecret .backup.enabled (.archive | default dict).existingClaim .restore.from .finishUpgrade) }}
{{- fail "protocol=caspaxos, auth, backup, archive, restore and finishUpgrade need hooks.enabled" }}
{{- end }}
{{- end }}
