{{/* Takes the context, the events and the weight. */}}
{{- define "gryadka.hook" -}}
annotations:
  helm.sh/hook: {{ index . 1 }}
  helm.sh/hook-weight: {{ index . 2 | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  helm.sh/hook-output-log-policy: hook-failed
{{- end }}

{{/* A job that fails says why and is not repeated, unless Kubernetes has taken its pod away. */}}
{{- define "gryadka.once" -}}
backoffLimit: 0
podFailurePolicy:
  rules:
    - action: Ignore
      onPodConditions: [{type: DisruptionTarget, status: "True"}]
{{- end }}

{{/* The start of a job's pod template. A list of further volumes may follow it. */}}
{{- define "gryadka.jobPod" -}}
metadata:
  labels: {{- include "gryadka.jobLabels" . | nindent 4 }}
  # A sidecar would keep the job from completing.
  annotations: {sidecar.istio.io/inject: "false", linkerd.io/inject: disabled}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 2
  {{- include "gryadka.pod" . | nindent 2 }}
  volumes:
    {{- include "gryadka.volumes" . | nindent 4 }}
{{- end }}

{{/* A container that runs a script. Takes the context, the container's name and the command. */}}
{{- define "gryadka.script" -}}
{{- $root := index . 0 -}}
- name: {{ index . 1 }}
  image: {{ $root.Values.image.repository }}:{{ $root.Values.hooks.tag | default $root.Values.image.tag | default $root.Chart.AppVersion }}
  imagePullPolicy: {{ $root.Values.image.pullPolicy }}
  command: [bash, /etc/gryadka/chart/{{ index . 2 }}]
  args: {{ slice . 3 | toStrings | toJson }}
  resources: {{- toYaml $root.Values.hooks.resources | nindent 4 }}
  securityContext: {{- toYaml $root.Values.securityContext | nindent 4 }}
  volumeMounts: {{- include "gryadka.volumeMounts" $root | nindent 4 }}
{{- end }}

{{/* The rest of a pod that calls rclone, after "gryadka.jobPod". */}}
{{- define "gryadka.rclonePod" }}
    {{- with .Values.backup.existingClaim }}
    - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
    {{- end }}
  automountServiceAccountToken: false
  {{- with .Values.backup.serviceAccountName }}
  serviceAccountName: {{ quote . }}
  {{- end }}
{{- end }}

{{/* A container that runs transfer.sh. Takes the context, and the script's two arguments. */}}
{{- define "gryadka.rclone" -}}
{{- $root := index . 0 }}
{{- $backup := $root.Values.backup -}}
- name: {{ index . 1 }}
  image: {{ $backup.rclone.repository }}:{{ $backup.rclone.tag }}
  imagePullPolicy: {{ $backup.rclone.pullPolicy }}
  command: [sh, /etc/gryadka/chart/transfer.sh]
  args: {{ rest . | toStrings | toJson }}
  env:
    - {name: HOME, value: /tmp}
    - {name: RCLONE_CONFIG, value: /dev/null}
    - {name: OWNER, value: "{{ $root.Release.Namespace }}.{{ include "gryadka.fullname" $root }}"}
    {{- if $backup.existingClaim }}
    - {name: PLACE, value: /backups}
    {{- else }}
    - {name: PLACE, value: ":s3:{{ trimSuffix "/" $backup.s3.path }}"}
    - {name: RCLONE_S3_PROVIDER, value: {{ empty $backup.s3.endpoint | ternary "AWS" "Other" }}}
    - {name: RCLONE_S3_ENDPOINT, value: {{ quote $backup.s3.endpoint }}}
    - {name: RCLONE_S3_REGION, value: {{ quote $backup.s3.region }}}
    - {name: RCLONE_S3_ENV_AUTH, value: "true"}
    # Credentials are often limited to one bucket, and may not create it.
    - {name: RCLONE_S3_NO_CHECK_BUCKET, value: "true"}
    {{- end }}
  {{- with $backup.s3.existingSecret }}
  envFrom: [{secretRef: {name: {{ quote . }}}}]
  {{- end }}
  resources: {{- toYaml $root.Values.hooks.resources | nindent 4 }}
  securityContext: {{- toYaml $root.Values.securityContext | nindent 4 }}
  volumeMounts:
    - {name: tmp, mountPath: /tmp}
    - {name: chart, mountPath: /etc/gryadka/chart}
    {{- if $backup.existingClaim }}
    - {name: backups, mountPath: /backups}
    {{- end }}
{{- end }}
