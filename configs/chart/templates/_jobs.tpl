{{/*
A hook's metadata and the start of its spec. Takes the context, the name, Helm's events and weight,
and Argo CD's wave.

Argo CD would run a later hook only once all pods are ready, which they may need that hook for. So
there the hooks are part of the sync. `kubectl apply` runs only a job whose name is new.

A job that fails says why and is not repeated, unless Kubernetes has taken its pod away.
*/}}
{{- define "gryadka.hook" -}}
{{- $isOffline := include "gryadka.isOffline" (first .) }}
{{- $run := list nil "" | has (first .).Values.hooks.runId | ternary (randAlphaNum 5 | lower) (include "gryadka.values" (first .) | trunc 8) }}
{{- $suffix := empty $isOffline | ternary "" (print "-" $run) -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "gryadka.metadata" (list (first .) (print "-" (index . 1) $suffix)) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ index . 2 }}
    helm.sh/hook-weight: {{ index . 3 | quote }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    argocd.argoproj.io/hook: Sync
    argocd.argoproj.io/sync-wave: {{ index . 4 | quote }}
spec:
  {{- if $isOffline }}
  ttlSecondsAfterFinished: 86400
  {{- end }}
  backoffLimit: 0
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{type: DisruptionTarget, status: "True"}]
{{- end }}

{{/* The start of a job's pod template. A list of further volumes may follow it. */}}
{{- define "gryadka.jobPod" -}}
metadata:
  labels: {{- merge (include "gryadka.jobLabels" . | fromYaml) (.Values.hooks.podLabels | default dict) | toYaml | nindent 4 }}
  # A sidecar would keep the job from completing.
  {{- $noSidecar := dict "sidecar.istio.io/inject" "false" "linkerd.io/inject" "disabled" }}
  annotations: {{- mergeOverwrite $noSidecar (.Values.hooks.podAnnotations | default dict) | toYaml | nindent 4 }}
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
  image: {{ include "gryadka.hooksImage" $root }}
  imagePullPolicy: {{ $root.Values.image.pullPolicy }}
  {{- if eq (index . 1) "prepare" }}
  {{- /* Its script is the installed release's, if there is one, so this checks the new image. */}}
  command:
    - bash
    - -c
    - |
      gryadkactl chart --help &>/dev/null || { echo "error: set hooks.tag to the image of this chart's release" && exit 1; }
      [[ ! -e $0 ]] || exec bash "$0" "$@"
    - /etc/gryadka/chart/{{ index . 2 }}
  {{- else }}
  command: [bash, /etc/gryadka/chart/{{ index . 2 }}]
  {{- end }}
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
    - {name: BUMP, value: "{{ int64 $root.Values.restore.bumpIndex }}"}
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
