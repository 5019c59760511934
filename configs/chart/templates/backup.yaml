{{- if .Values.backup.enabled -}}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "gryadka.metadata" (list . "-backup") | nindent 2 }}
spec:
  {{- /* Kubernetes takes the time zone only in a field of its own. */}}
  {{- $zone := regexFind "^(CRON_)?TZ=\\S+" .Values.backup.schedule }}
  schedule: {{ trimPrefix $zone .Values.backup.schedule | trim | quote }}
  {{- with $zone }}
  timeZone: {{ splitList "=" . | last | quote }}
  {{- end }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # A job that hangs must not block the later ones for ever.
      activeDeadlineSeconds: {{ mul .Values.backup.maxAgeHours 3600 }}
      template:
        {{- include "gryadka.jobPod" . | nindent 8 }}
          {{- include "gryadka.rclonePod" . | replace "\n" "\n        " }}
          initContainers:
            {{- include "gryadka.script" (list . "save" "backup.sh" "save") | nindent 12 }}
          containers:
            {{- include "gryadka.rclone" (list . "upload" (int64 .Values.backup.keep)) | nindent 12 }}
{{- end }}
{{- if .Values.restore.from }}
---
{{ include "gryadka.hook" (list . "restore" "post-install,post-upgrade" 0 0) }}
  template:
    {{- include "gryadka.jobPod" . | nindent 4 }}
      {{- include "gryadka.rclonePod" . | replace "\n" "\n    " }}
      initContainers:
        {{- include "gryadka.script" (list . "check" "backup.sh" "check" (int64 .Values.hooks.waitSeconds)) | nindent 8 }}
        {{- include "gryadka.rclone" (list . "download" .Values.restore.from) | nindent 8 }}
      containers:
        {{- include "gryadka.script" (list . "restore" "backup.sh" "restore" (int64 .Values.restore.bumpIndex)) | nindent 8 }}
{{- end }}
