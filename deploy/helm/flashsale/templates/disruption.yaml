{{- range include "flashsale.sets" . | fromYamlArray }}
---
# Three replicas need two for a quorum, so evict at most one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .name }}
  {{- include "flashsale.metadata" $ | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ .name }}
{{- end }}
