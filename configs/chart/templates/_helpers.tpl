{{- define "gryadka.name" -}}
{{ .Values.nameOverride | default .Chart.Name }}
{{- end }}

{{/* A CronJob's name has at most 52 characters, and ours adds seven. */}}
{{- define "gryadka.fullname" -}}
{{- $name := include "gryadka.name" . }}
{{- $usual := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) }}
{{- .Values.fullnameOverride | default $usual | replace "." "-" | trunc 45 | trimSuffix "-" }}
{{- end }}

{{/* Each pod's host name is its name in this domain. */}}
{{- define "gryadka.domain" -}}
{{ include "gryadka.fullname" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "gryadka.scheme" -}}
{{ empty .Values.tls.existingSecret | ternary "http" "https" }}
{{- end }}

{{/* The settings that a cluster keeps for life. */}}
{{- define "gryadka.identity" -}}
{{ .Values.protocol }} {{ empty .Values.tls.existingSecret | ternary "without" "with" }} TLS
{{- end }}

{{- define "gryadka.releaseLabels" -}}
app.kubernetes.io/name: {{ include "gryadka.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "gryadka.memberLabels" -}}
{{- if .Values.selectorLabels -}}
{{ toYaml .Values.selectorLabels }}
{{- else -}}
{{ include "gryadka.releaseLabels" . }}
app.kubernetes.io/component: member
{{- end }}
{{- end }}

{{- define "gryadka.jobLabels" -}}
app.kubernetes.io/name: {{ include "gryadka.name" . }}-job
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Takes the context and a suffix for the name. Further labels may follow it. */}}
{{- define "gryadka.metadata" -}}
{{- $suffix := index . 1 }}
{{- with index . 0 -}}
name: {{ include "gryadka.fullname" . }}{{ $suffix }}
{{- if .Values.hooks.enabled }}
namespace: {{ .Release.Namespace | quote }}
{{- end }}
labels:
  {{- include "gryadka.releaseLabels" . | nindent 2 }}
  {{- if .Values.hooks.enabled }}
  app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
  helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "gryadka.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* What all pods have in common. */}}
{{- define "gryadka.pod" -}}
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with index $.Values $key }}
{{ dict $key . | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{- define "gryadka.volumes" -}}
- {name: tmp, emptyDir: {}}
{{- if .Values.hooks.enabled }}
- {name: chart, configMap: {name: {{ include "gryadka.fullname" . }}}}
{{- end }}
{{- with .Values.tls.existingSecret }}
- {name: tls, secret: {secretName: {{ quote . }}, defaultMode: 288}}
{{- end }}
{{- with .Values.auth.existingSecret }}
- {name: passwords, secret: {secretName: {{ quote . }}, defaultMode: 288}}
{{- end }}
{{- end }}

{{- define "gryadka.volumeMounts" -}}
- {name: tmp, mountPath: /tmp}
{{- if .Values.hooks.enabled }}
- {name: chart, mountPath: /etc/gryadka/chart}
{{- end }}
{{- if .Values.tls.existingSecret }}
- {name: tls, mountPath: /etc/gryadka/tls}
{{- end }}
{{- if .Values.auth.existingSecret }}
- {name: passwords, mountPath: /etc/gryadka/passwords}
{{- end }}
{{- end }}
