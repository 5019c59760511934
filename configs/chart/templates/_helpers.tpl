{{/* A label's value has at most 63 characters, and ends with a letter or a digit. */}}
{{- define "gryadka.name" -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 63 | trimAll "-." }}
{{- end }}

{{/* A CronJob's name has at most 52 characters, and ours adds seven. */}}
{{- define "gryadka.fullname" -}}
{{- $name := include "gryadka.name" . }}
{{- $usual := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) }}
{{- .Values.fullnameOverride | default $usual | replace "." "-" | trunc 45 | trimAll "-" }}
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
app.kubernetes.io/name: {{ include "gryadka.name" . | trunc 59 }}-job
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

{{/* The scripts need the gryadkactl of this chart's release, so an image.tag of an earlier one is passed over. */}}
{{- define "gryadka.hooksImage" -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion | toString }}
{{- $release := regexFind `^v?\d+\.\d+\.\d+` $tag | default .Chart.AppVersion }}
{{- $usual := semverCompare (print "<" .Chart.AppVersion) $release | ternary .Chart.AppVersion $tag }}
{{- .Values.image.repository }}:{{ .Values.hooks.tag | default $usual }}
{{- end }}

{{/* Not empty under `helm template`, which Argo CD uses too. Even an empty list has fields. */}}
{{- define "gryadka.isOffline" -}}
{{ if and .Release.IsInstall (not (lookup "batch/v1" "Job" .Release.Namespace "")) }}true{{ end }}
{{- end }}

{{/* The StatefulSet keeps its pods until a hook has removed their members, and then scales it down. */}}
{{- define "gryadka.renderedReplicas" -}}
{{- $running := dict }}
{{- if .Values.hooks.enabled }}
{{- $running = lookup "apps/v1" "StatefulSet" .Release.Namespace (include "gryadka.fullname" .) }}
{{- end }}
{{- dig "spec" "replicas" 0 $running | min 7 | max .Values.replicas }}
{{- end }}

{{/* By these digests, a hook knows whether the StatefulSet has its values, or differs only in size. */}}
{{- define "gryadka.values" -}}
{{ list .Chart.Version .Values (include "gryadka.renderedReplicas" .) | toJson | sha256sum | trunc 16 }}
{{- end }}

{{- define "gryadka.otherValues" -}}
{{ list .Chart.Version (omit .Values "replicas" "hooks") (omit .Values.hooks "waitSeconds" "minReadySeconds" "runId") | toJson | sha256sum | trunc 16 }}
{{- end }}

{{/* Helm reads each number of a values file as a float, and would print a large one as 1e+06. */}}
{{- define "gryadka.text" -}}
{{ if and (kindIs "float64" .) (eq (floor .) .) }}{{ int64 . }}{{ else }}{{ . }}{{ end }}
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
{{- $optional := empty .isOptional | ternary "" ", optional: true" -}}
- {name: tmp, emptyDir: {}}
{{- if .Values.hooks.enabled }}
- {name: chart, configMap: {name: {{ include "gryadka.fullname" . }}{{ $optional }}}}
{{- end }}
{{- with .Values.tls.existingSecret }}
- {name: tls, secret: {secretName: {{ quote . }}, defaultMode: 288{{ $optional }}}}
{{- end }}
{{- with .Values.auth.existingSecret }}
- {name: passwords, secret: {secretName: {{ quote . }}, defaultMode: 288{{ $optional }}}}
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
