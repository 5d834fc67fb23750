{{- /* The name has no hash, because Helm would delete the previous ConfigMap while running pods still mount it. */ -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "flashsale.name" . }}
  {{- include "flashsale.metadata" . | nindent 2 }}
data:
  cluster.toml: |
    {{- include "flashsale.config" . | nindent 4 }}
