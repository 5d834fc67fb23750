{{- /* An upgrade with --reuse-values has no defaults for a new section. */}}
{{- $route := default dict .Values.httpRoute }}
{{- if $route.enabled }}
{{- $name := include "flashsale.name" . }}
{{- $hasTls := eq (include "flashsale.scheme" .) "https" -}}
# The backend is not configurable, so that the route cannot lead to an admin listener.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ $name }}
  {{- include "flashsale.metadata" . | nindent 2 }}
  {{- with $route.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  parentRefs:
    {{- toYaml $route.parentRefs | nindent 4 }}
  hostnames:
    {{- toYaml $route.hostnames | nindent 4 }}
  rules:
    - backendRefs:
        - name: {{ $name }}
          port: {{ ternary 443 80 $hasTls }}
      {{- with dig "requestTimeout" "0s" $route }}
      timeouts:
        request: {{ quote . }}
      {{- end }}
{{- if $hasTls }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata:
  name: {{ $name }}
  {{- include "flashsale.metadata" . | nindent 2 }}
spec:
  targetRefs:
    - group: ""
      kind: Service
      name: {{ $name }}
  validation:
    {{- with $route.tlsValidation }}
    {{- toYaml . | nindent 4 }}
    {{- else }}
    hostname: {{ $name }}.{{ .Release.Namespace }}.svc
    # Every controller reads a ConfigMap here, and only some read a Secret.
    caCertificateRefs:
      - group: ""
        kind: ConfigMap
        name: {{ $name }}-ca
    {{- end }}
{{- end }}
{{- end }}
