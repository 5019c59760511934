{{- if .Values.hooks.enabled -}}
{{- $name := include "gryadka.fullname" . }}
{{- $hooks := .Values.hooks }}
{{- $storage := printf "%s/%s" .Values.persistence.size .Values.persistence.storageClass }}
{{- /*
An upgrade of a parent chart may be this chart's installation, before which no hook can start.
Every namespace has kube-root-ca.crt, so finding it shows that `lookup` reaches a cluster.
*/}}
{{- $isNew := and .Release.IsUpgrade (lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt") (not (lookup "v1" "ConfigMap" .Release.Namespace $name)) -}}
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
  {{- include "gryadka.hook" (list . (empty $isNew | ternary "pre-upgrade,pre-rollback" "pre-rollback") 0) | nindent 2 }}
spec:
  # It must not remove members long after Helm has given up, such as when its image appears.
  activeDeadlineSeconds: {{ mul $hooks.waitSeconds 6 | max 300 }}
  {{- include "gryadka.once" . | nindent 2 }}
  template:
    {{- include "gryadka.jobPod" . | nindent 4 }}
      serviceAccountName: {{ $name }}-hooks
      containers:
        {{- include "gryadka.script" (list . "prepare" "prepare.sh" .Values.replicas $hooks.waitSeconds (include "gryadka.identity" .) (include "gryadka.image" .) $storage) | nindent 8 }}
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
