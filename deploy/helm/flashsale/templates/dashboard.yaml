{{- if .Values.dashboard.enabled }}
{{- $dashboard := .Files.Get "files/flashsale.json" }}
{{- if not (fromJson $dashboard).panels }}
  {{- fail "files/flashsale.json is not a dashboard; use a checkout with symbolic links, or a package's chart" }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "flashsale.name" . }}-dashboard
  {{- include "flashsale.metadata" . | nindent 2 }}
    {{- with .Values.dashboard.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .Values.dashboard.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  flashsale.json: |
    {{- trim $dashboard | nindent 4 }}
{{- end }}
