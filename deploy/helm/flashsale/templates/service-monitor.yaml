{{- if .Values.serviceMonitor.enabled }}
{{- $scheme := include "flashsale.scheme" . -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "flashsale.name" . }}
  {{- include "flashsale.metadata" . | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ include "flashsale.name" . }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: operators
      path: /metrics
      scheme: {{ $scheme }}
      interval: {{ .Values.serviceMonitor.interval }}
      # The operator's `endpoint` label would replace that of the payment metrics, which an alert selects.
      honorLabels: true
      {{- if .Values.serviceMonitor.tlsConfig }}
      tlsConfig:
        {{- toYaml .Values.serviceMonitor.tlsConfig | nindent 8 }}
      {{- else if eq $scheme "https" }}
      tlsConfig:
        # Prometheus connects to pod addresses. `flashsale certs` puts this name in every node's certificate.
        serverName: localhost
        ca:
          secret:
            name: {{ include "flashsale.tlsSecret" . | quote }}
            key: ca.crt
      {{- end }}
      relabelings:
        # The alerts and the dashboard need one job per cluster. The default is one per Service name.
        - action: replace
          targetLabel: job
          replacement: {{ include "flashsale.job" . }}
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}
