{{- $archive := .Values.archive | default dict }}
{{- if $archive.existingClaim -}}
{{- $name := include "gryadka.fullname" . }}
{{- $labels := printf "%s\napp.kubernetes.io/component: archive" (include "gryadka.jobLabels" .) }}
{{- $words := list "backup" "--follow" "/archive/data" "--metrics" "0.0.0.0:2381" "--keep" ($archive.keep | default "24h") }}
{{- with $archive.fullEvery }}{{ $words = concat $words (list "--full-every" .) }}{{ end -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "gryadka.metadata" (list . "-archive") | nindent 2 }}
  # It needs a cluster that serves, so it must not hold up the hooks.
  annotations: {argocd.argoproj.io/sync-wave: "1"}
spec:
  replicas: 1
  # Only one process can write an archive.
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (fromYaml $labels) (.Values.hooks.podLabels | default dict) | toYaml | nindent 8 }}
      # The process reads the members' addresses only at its start.
      annotations: {{- merge (dict "gryadka/replicas" (toString .Values.replicas)) (.Values.hooks.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      {{- include "gryadka.pod" . | nindent 6 }}
      volumes:
        {{- include "gryadka.volumes" . | nindent 8 }}
        - {name: archive, persistentVolumeClaim: {claimName: {{ quote $archive.existingClaim }}}}
      containers:
        {{- include "gryadka.script" (concat (list . "archive" "ctl.sh") $words) | nindent 8 }}
            - {name: archive, mountPath: /archive}
          ports: [{name: metrics, containerPort: 2381}]
          {{- /* With a readiness probe, `--wait` would wait for this pod before the hooks that it needs. */}}
          livenessProbe:
            exec: {command: [bash, /etc/gryadka/chart/archive-probe.sh, /archive/data]}
            periodSeconds: 30
            timeoutSeconds: 30
            failureThreshold: 10
{{- if .Values.serviceMonitor.enabled }}
{{- $job := printf "gryadka-archive/%s/%s" .Release.Namespace $name }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "gryadka.metadata" (list . "-archive") | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings: [{action: replace, targetLabel: job, replacement: {{ $job }}}]
{{- end }}
{{- end }}
