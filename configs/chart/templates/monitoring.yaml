{{- if .Values.serviceMonitor.enabled -}}
{{- $name := include "gryadka.fullname" . }}
{{- $job := printf "gryadka/%s/%s" .Release.Namespace $name -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "gryadka.metadata" (list . "") | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "gryadka.releaseLabels" . | nindent 6 }}
      app.kubernetes.io/component: headless
  endpoints:
    - interval: {{ .Values.serviceMonitor.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        # Unlike its address, a pod's name outlives a restart.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
      {{- if eq .Values.protocol "raft" }}
      port: metrics
      {{- else }}
      port: client
      scheme: {{ include "gryadka.scheme" . }}
      {{- with .Values.tls.existingSecret }}
      tlsConfig:
        serverName: {{ $name }}-client.{{ $.Release.Namespace }}.svc
        ca: {secret: {name: {{ quote . }}, key: ca.crt}}
      {{- end }}
      {{- with .Values.auth.existingSecret }}
      authorization:
        credentials: {name: {{ quote . }}, key: {{ quote $.Values.serviceMonitor.user }}}
      {{- end }}
      {{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "gryadka.metadata" (list . "") | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  groups:
    {{- $alerts := .Files.Get "prometheus-alerts.yml" | replace `job=~"gryadka.*"` (printf "job=%q" $job) }}
    {{- toYaml (fromYaml $alerts).groups | nindent 4 }}
    - name: gryadka-release
      rules:
        - alert: GryadkaNoMembers
          # The other alerts need a pod with an address.
          expr: absent(up{job={{ quote $job }}})
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "{{ $job }}: no pod is running; see whether the pods can be scheduled"
    {{- $archive := .Values.archive | default dict }}
    {{- if $archive.existingClaim }}
    {{- $series := printf "{job=\"gryadka-archive/%s/%s\"}" .Release.Namespace $name }}
    - name: gryadka-archive
      rules:
        - alert: GryadkaArchiveBehind
          expr: >-
            max(gryadka_archive_lag_seconds{{ $series }} unless gryadka_archive_only_full_backups == 1
            or gryadka_archive_full_backup_delay_seconds{{ $series }} and gryadka_archive_only_full_backups == 1)
            > {{ $archive.maxLagSeconds | default 60 | int64 }}
            or max(absent(gryadka_archive_lag_seconds{{ $series }}))
          for: 2m
          labels: {severity: warning}
          annotations:
            summary: "{{ $job }}: the archive is missing recent changes; see the log of {{ $name }}-archive"
        - alert: GryadkaArchiveFullBackupLate
          expr: max(gryadka_archive_full_backup_delay_seconds{{ $series }}) > 3600
          labels: {severity: warning}
          annotations:
            summary: "{{ $job }}: the archive's full backup is an hour late; see the log of {{ $name }}-archive"
    {{- end }}
    {{- if .Values.backup.enabled }}
    {{- $cronJob := printf "{namespace=%q,cronjob=\"%s-backup\"}" .Release.Namespace $name }}
    - name: gryadka-backup
      rules:
        - alert: GryadkaBackupTooOld
          # Until the first success, the age counts from the CronJob's creation.
          expr: >-
            time() - max(kube_cronjob_status_last_successful_time{{ $cronJob }}
            or kube_cronjob_created{{ $cronJob }}) > {{ .Values.backup.maxAgeHours }} * 3600
          labels: {severity: warning}
          annotations:
            summary: "{{ $job }}: no backup has succeeded for {{ .Values.backup.maxAgeHours }} hours"
        - alert: GryadkaBackupNotMonitored
          expr: absent(kube_cronjob_created{{ $cronJob }})
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: "{{ $job }}: the backup's CronJob is gone, or kube-state-metrics does not run"
    {{- end }}
{{- end }}
