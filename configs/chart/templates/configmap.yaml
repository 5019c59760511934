{{- if .Values.hooks.enabled -}}
# Pods read these files when their container starts, so a change to them replaces no pod.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "gryadka.metadata" (list . "") | nindent 2 }}
data:
  settings.sh: |
    NAME={{ include "gryadka.fullname" . }}
    NAMESPACE={{ .Release.Namespace }}
    PROTOCOL={{ .Values.protocol }}
    SCHEME={{ include "gryadka.scheme" . }}
    IDENTITY='{{ include "gryadka.identity" . }}'
    REPLICAS={{ .Values.replicas }}
    HAS_USERS={{ not (empty .Values.auth.existingSecret) }}
    STORAGE='{{ .Values.persistence.size }}/{{ .Values.persistence.storageClass }}'
    FORGETS_USERS={{ not (empty .Values.auth.forgetUsers) }}
    RESTORES={{ not (empty .Values.restore.from) }}
  # The name, role and prefix of each user, with the prefix as a JSON string.
  users: |
    {{- range .Values.auth.users }}
    {{ .name }} {{ .role }} {{ .prefix | default "" | toJson }}
    {{- end }}
  {{- (.Files.Glob "scripts/*.sh").AsConfig | nindent 2 }}
{{- end }}
