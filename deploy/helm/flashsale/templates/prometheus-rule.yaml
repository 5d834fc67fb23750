{{- if .Values.prometheusRule.enabled }}
{{- $alerts := .Files.Get "files/alerts.yml" | fromYaml -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "flashsale.name" . }}
  {{- include "flashsale.metadata" . | nindent 2 }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    {{- $alerts.groups | required "files/alerts.yml has no alerts; use a checkout with symbolic links, or a package's chart" | toYaml | nindent 4 }}
    {{- if .Values.serviceMonitor.enabled }}
    {{- $job := include "flashsale.job" . }}
    {{- $manual := `{{ or $externalLabels.manual_url "file:///usr/share/doc/flashsale" }}` }}
    # A pod without an address is not a target, so `up == 0` cannot report it.
    - name: flashsale-kubernetes
      rules:
        - alert: FlashsalePodMissing
          expr: count by (job) (up{job="{{ $job }}"}) < {{ add .Values.storage.count .Values.gateways.count }}
          for: 2m
          labels: { severity: warning }
          annotations:
            summary: "{{ $job }}: a pod is missing or pending; see kubectl get pods"
            runbook: '{{ $manual }}/docs/operate/alerts.md#node-down'
        - alert: FlashsaleAllPodsMissing
          expr: absent(up{job="{{ $job }}"})
          for: 2m
          labels: { severity: critical }
          annotations:
            summary: "{{ $job }}: no pod runs, or Prometheus does not select the ServiceMonitor"
            runbook: '{{ $manual }}/docs/operate/alerts.md#node-down'
    {{- end }}
{{- end }}
