{{- if .Values.hooks.enabled -}}
{{- $name := include "gryadka.fullname" . }}
{{- $hooks := .Values.hooks }}
{{- $storage := printf "%s/%s" .Values.persistence.size .Values.persistence.storageClass }}
{{- $isOffline := include "gryadka.isOffline" . }}
{{- $wait := int64 $hooks.waitSeconds }}
{{- $metadata := print (include "gryadka.metadata" (list . "-hooks")) "\nannotations: {argocd.argoproj.io/sync-wave: \"-2\"}" | nindent 2 }}
{{- /*
An upgrade of a parent chart may be this chart's installation, before which no hook can start.
Every namespace has kube-root-ca.crt, so finding it shows that `lookup` reaches a cluster.
*/}}
{{- $isNew := and .Release.IsUpgrade (lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt") (not (lookup "v1" "ConfigMap" .Release.Namespace $name)) -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}], verbs: [get, patch]}
  {{- $pods := list }}
  {{- $claims := list }}
  {{- range $n := until 7 }}
  {{- $pods = append $pods (printf "%s-%d" $name $n) }}
  {{- $claims = append $claims (printf "data-%s-%d" $name $n) }}
  {{- end }}
  - {apiGroups: [""], resources: [persistentvolumeclaims], resourceNames: {{ toJson $claims }}, verbs: [get, patch]}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [get, patch, delete]}
  # The test's pod sets its own owner, for which some clusters require the right to delete it.
  - {apiGroups: [""], resources: [pods], resourceNames: [{{ $name }}-test], verbs: [patch, delete]}
  - {apiGroups: [""], resources: [pods/eviction], resourceNames: {{ toJson $pods }}, verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-hooks}
subjects: [{kind: ServiceAccount, name: {{ $name }}-hooks, namespace: {{ .Release.Namespace | quote }}}]
---
{{ include "gryadka.hook" (list . "prepare" (empty $isNew | ternary "pre-upgrade,pre-rollback" "pre-rollback") 0 -1) }}
  # It must not remove members long after Helm has given up, such as when its image appears.
  activeDeadlineSeconds: {{ mul $hooks.waitSeconds 6 | max 300 }}
  {{- /* Argo CD also runs it before the first installation, when there is no script or Secret yet. */}}
  {{- $context := dict "Values" .Values "Release" .Release "Chart" .Chart "isOptional" $isOffline }}
  {{- $arguments := list (include "gryadka.renderedReplicas" .) $wait (include "gryadka.identity" .) (include "gryadka.image" .) $storage .Values.replicas (include "gryadka.values" .) }}
  {{- if $isOffline }}{{ $arguments = append $arguments (include "gryadka.otherValues" .) }}{{ end }}
  template:
    {{- include "gryadka.jobPod" $context | nindent 4 }}
      serviceAccountName: {{ $name }}-hooks
      containers:
        {{- include "gryadka.script" (concat (list $context "prepare" "prepare.sh") $arguments) | nindent 8 }}
---
{{ include "gryadka.hook" (list . "apply" "post-install,post-upgrade,post-rollback" 1 0) }}
  template:
    {{- include "gryadka.jobPod" . | nindent 4 }}
      serviceAccountName: {{ $name }}-hooks
      containers:
        {{- include "gryadka.script" (list . "apply" "apply.sh" .Values.replicas $wait (int64 $hooks.minReadySeconds) .Values.finishUpgrade (include "gryadka.values" .)) | nindent 8 }}
{{- /* `kubectl apply` would run it at once, and could not change it later. */}}
{{- if not $isOffline }}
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
  serviceAccountName: {{ $name }}-hooks
  containers:
    {{- include "gryadka.script" (list . "test" "test.sh" (print $name "-test")) | nindent 4 }}
{{- end }}
{{- end }}
