apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "gryadka.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "gryadka.memberLabels" . | nindent 6 }}
