{{- if .Values.networkPolicy.enabled -}}
{{- $isRaft := eq .Values.protocol "raft" -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "gryadka.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "gryadka.memberLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "gryadka.memberLabels" . | nindent 14 }}
        - podSelector:
            matchLabels: {{- include "gryadka.jobLabels" . | nindent 14 }}
    - ports: [{port: 2379}{{ if not $isRaft }}, {port: 6379}{{ end }}]
      {{- with .Values.networkPolicy.clients }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- /* CASPaxos has its metrics on the client port, which only a named source opens further. */}}
    {{- if or $isRaft .Values.networkPolicy.monitoring }}
    - ports: [{port: {{ $isRaft | ternary 2381 2379 }}}]
      {{- with .Values.networkPolicy.monitoring }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
{{- end }}
