{{- if .Values.hooks.enabled -}}
{{- $name := include "gryadka.fullname" . }}
{{- $hooks := .Values.hooks -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "gryadka.metadata" (list . "-hooks") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "gryadka.metadata" (list . "-hooks") | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}], verbs: [get]}
  - {apiGroups: [batch], resources: [jobs], resourceNames: [{{ $name }}-apply], verbs: [get, delete]}
  {{- $pods := list }}
  {{- range $n := until 7 }}{{ $pods = append $pods (printf "%s-%d" $name $n) }}{{ end }}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [get, patch, delete]}
  - {apiGroups: [""], resources: [pods/eviction], resourceNames: {{ toJson $pods }}, verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "gryadka.metadata" (list . "-hooks") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-hooks}
subjects: [{kind: ServiceAccount, name: {{ $name }}-hooks, namespace: {{ .Release.Namespace | quote }}}]
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "gryadka.metadata" (list . "-prepare") | nindent 2 }}
  {{- include "gryadka.hook" (list . "pre-upgrade,pre-rollback" 0) | nindent 2 }}
spec:
  {{- include "gryadka.once" . | nindent 2 }}
  template:
    {{- include "gryadka.jobPod" . | nindent 4 }}
      serviceAccountName: {{ $name }}-hooks
      containers:
        {{- include "gryadka.script" (list . "prepare" "prepare.sh" .Values.replicas $hooks.waitSeconds (include "gryadka.identity" .) (include "gryadka.image" .)) | nindent 8 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "gryadka.metadata" (list . "-apply") | nindent 2 }}
  {{- include "gryadka.hook" (list . "post-install,post-upgrade,post-rollback" 1) | nindent 2 }}
spec:
  {{- include "gryadka.once" . | nindent 2 }}
  template:
    {{- include "gryadka.jobPod" . | nindent 4 }}
      serviceAccountName: {{ $name }}-hooks
      containers:
        {{- include "gryadka.script" (list . "apply" "apply.sh" .Values.replicas $hooks.waitSeconds $hooks.minReadySeconds .Values.finishUpgrade) | nindent 8 }}
---
apiVersion: v1
kind: Pod
{{- $pod := include "gryadka.jobPod" . | fromYaml }}
metadata:
  name: {{ $name }}-test
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml $pod.metadata.labels | nindent 4 }}
  annotations:
    {{- toYaml $pod.metadata.annotations | nindent 4 }}
    helm.sh/hook: test
spec:
  {{- toYaml $pod.spec | nindent 2 }}
  automountServiceAccountToken: false
  containers:
    {{- include "gryadka.script" (list . "test" "test.sh") | nindent 4 }}
{{- end }}
