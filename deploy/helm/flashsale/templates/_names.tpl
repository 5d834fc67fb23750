{{/* The alerts select jobs whose names start with "flashsale". */}}
{{- define "flashsale.name" -}}
{{ if not (hasPrefix "flashsale" .Release.Name) }}flashsale-{{ end }}{{ .Release.Name }}
{{- end }}

{{- define "flashsale.job" -}}
{{ include "flashsale.name" . }}/{{ .Release.Namespace }}
{{- end }}

{{- define "flashsale.tlsSecret" -}}
{{ .Values.secrets.tls | default (printf "%s-tls" (include "flashsale.name" .)) }}
{{- end }}

{{- define "flashsale.tokensSecret" -}}
{{ .Values.secrets.tokens | default (printf "%s-tokens" (include "flashsale.name" .)) }}
{{- end }}

{{/* The protocol of the http and admin listeners, and the name of the client port. */}}
{{- define "flashsale.scheme" -}}
{{ eq (toString (.Values.config.tls).http) "false" | ternary "http" "https" }}
{{- end }}

{{/* The namespace and the labels of every resource. Further labels can follow it. */}}
{{- define "flashsale.metadata" -}}
namespace: {{ quote .Release.Namespace }}
labels:
  app.kubernetes.io/name: {{ include "flashsale.name" . }}
  app.kubernetes.io/instance: {{ quote .Release.Name }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
  helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{/*
The StatefulSets and their nodes, as a YAML list. `key` names a set's section of the values.

A selector cannot change, and that of 0.3.0 has only the label app.kubernetes.io/name. Each set therefore has its own
value of that label.
*/}}
{{- define "flashsale.sets" }}
{{- range $key := list "storage" "gateways" }}
{{- $values := get $.Values $key }}
{{- $isGateway := eq $key "gateways" }}
{{- $name := print (include "flashsale.name" $) (ternary "-gateway" "" $isGateway) }}
{{- if $values.count }}
- key: {{ $key }}
  name: {{ $name }}
  nodes:
    {{- range $index := until (int $values.count) }}
    {{- $ordinal := add1 $index | toString }}
    {{- $defaultId := add $ordinal (ternary 1000 0 $isGateway) }}
    - ordinal: {{ quote $ordinal }}
      id: {{ get (default dict $values.ids) $ordinal | default $defaultId | int64 | quote }}
      zone: {{ get (default dict $values.zones) $ordinal | quote }}
      pod: {{ $name }}-{{ $ordinal }}
      host: {{ $name }}-{{ $ordinal }}.{{ $name }}-nodes
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
