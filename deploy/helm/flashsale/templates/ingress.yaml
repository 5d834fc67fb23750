{{- if .Values.ingress.enabled }}
{{- $scheme := include "flashsale.scheme" . }}
{{- /* A batch of attempts can be 8 MiB. */}}
{{- $defaults := dict
  "nginx.ingress.kubernetes.io/backend-protocol" (upper $scheme)
  "nginx.ingress.kubernetes.io/proxy-body-size" "8m" -}}
# The backend is not configurable, so that the Ingress cannot lead to an admin listener.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "flashsale.name" . }}
  {{- include "flashsale.metadata" . | nindent 2 }}
  annotations:
    {{- mergeOverwrite $defaults (default dict .Values.ingress.annotations) | toYaml | nindent 4 }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with .Values.ingress.tlsSecret }}
  tls:
    - hosts: [{{ quote $.Values.ingress.host }}]
      secretName: {{ quote . }}
  {{- end }}
  rules:
    - host: {{ quote .Values.ingress.host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ include "flashsale.name" . }}
                port:
                  name: {{ $scheme }}
{{- end }}
