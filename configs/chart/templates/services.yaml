{{- $isRaft := eq .Values.protocol "raft" -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "gryadka.metadata" (list . "") | nindent 2 }}
    app.kubernetes.io/component: headless
spec:
  clusterIP: None
  # Members must find one another before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{- include "gryadka.memberLabels" . | nindent 4 }}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    {{- if $isRaft }}
    - {name: metrics, port: 2381}
    {{- else }}
    - {name: redis, port: 6379}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "gryadka.metadata" (list . "-client") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "gryadka.memberLabels" . | nindent 4 }}
    {{- if .Values.hooks.enabled }}
    # A hook takes this label from a pod before it removes the pod's member.
    gryadka-serving: "true"
    {{- end }}
  ports:
    - {name: client, port: 2379}
    {{- if not $isRaft }}
    - {name: redis, port: 6379}
    {{- end }}
