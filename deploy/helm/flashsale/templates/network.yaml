{{- if .Values.networkPolicy.enabled }}
{{- $sets := include "flashsale.sets" . | fromYamlArray }}
{{- range $sets }}
---
# Defense in depth on top of certificates and tokens. Probes come from the pod's host, which is always allowed.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .name }}
  {{- include "flashsale.metadata" $ | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: {{ .name }}
  policyTypes:
    - Ingress
  ingress:
    - ports:
        - port: {{ include "flashsale.scheme" $ }}
      {{- with $.Values.networkPolicy.clientsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- /* A rule with an empty `from` would allow every source. */}}
    {{- with $.Values.networkPolicy.adminFrom }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - port: operators
    {{- end }}
    {{- if and $.Values.serviceMonitor.enabled $.Values.serviceMonitor.prometheusNamespace }}
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: {{ quote $.Values.serviceMonitor.prometheusNamespace }}
      ports:
        - port: operators
    {{- end }}
    - from:
        {{- range $sets }}
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: {{ .name }}
        {{- end }}
      ports:
        - port: peers
{{- end }}
{{- end }}
