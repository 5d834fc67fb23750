{{- $name := include "flashsale.name" . }}
{{- $scheme := include "flashsale.scheme" . -}}
# Routes clients to ready nodes. It does not expose operator routes or metrics.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "flashsale.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if ne .Values.service.type "ClusterIP" }}
  type: {{ .Values.service.type }}
  externalTrafficPolicy: Local
  {{- end }}
  selector:
    app.kubernetes.io/name: {{ $name }}{{ if eq .Values.service.target "gateways" }}-gateway{{ end }}
  ports:
    - name: {{ $scheme }}
      port: {{ eq $scheme "https" | ternary 443 80 }}
      targetPort: {{ $scheme }}
      {{- with $.Values.service.appProtocol }}
      appProtocol: {{ quote . }}
      {{- end }}
---
# For a gate's proxy. A node without a quorum is not ready, but still accepts passes.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-gates
  {{- include "flashsale.metadata" . | nindent 2 }}
spec:
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: {{ $name }}{{ if eq .Values.service.target "gateways" }}-gateway{{ end }}
  ports:
    - name: {{ $scheme }}
      port: {{ eq $scheme "https" | ternary 443 80 }}
      targetPort: {{ $scheme }}
      {{- with $.Values.service.appProtocol }}
      appProtocol: {{ quote . }}
      {{- end }}
{{- range include "flashsale.sets" . | fromYamlArray }}
---
# Gives each node a DNS name. Nodes must resolve each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}-nodes
  {{- include "flashsale.metadata" $ | nindent 2 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: {{ .name }}
  ports:
    - name: {{ $scheme }}
      port: 8080
      targetPort: {{ $scheme }}
      {{- with $.Values.service.appProtocol }}
      appProtocol: {{ quote . }}
      {{- end }}
    - name: operators
      port: 7080
      targetPort: operators
    - name: peers
      port: 9080
      targetPort: peers
{{- end }}
