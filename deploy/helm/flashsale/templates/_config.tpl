{{/* The text of cluster.toml. */}}
{{- define "flashsale.config" }}
{{- $defaults := include "flashsale.config.defaults" . | fromYaml }}
{{- mergeOverwrite $defaults (deepCopy .Values.config) | include "flashsale.toml" | trim }}
{{- range $set := include "flashsale.sets" . | fromYamlArray }}
{{- range .nodes }}

[[node]]
id = {{ .id }}
{{- if eq $set.key "gateways" }}
role = "gateway"
{{- end }}
{{- with .zone }}
zone = {{ toRawJson . }}
{{- end }}
http = { listen = "0.0.0.0:8080", advertise = "{{ .host }}:8080" }
peer = { listen = "0.0.0.0:9080", advertise = "{{ .host }}:9080" }
admin = { listen = "0.0.0.0:7080", advertise = "{{ .host }}:7080" }
{{- end }}
{{- end }}
{{- end }}

{{/* The settings that follow from the pods and from other values. */}}
{{- define "flashsale.config.defaults" }}
storage:
  data: /var/lib/flashsale
  {{- with ((.Values.storage.resources).requests).memory }}
  prefault_bytes: {{ div (include "flashsale.bytes" .) 2 }}
  {{- end }}
tls:
  directory: /etc/flashsale/tls
{{- if or .Values.ingress.enabled (.Values.httpRoute).enabled }}
limits:
  idle_timeout: 130s
{{- end }}
{{- end }}

{{/* Converts the memory request to bytes. */}}
{{- define "flashsale.bytes" }}
  {{- $factors := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 }}
  {{- $unit := toString . | regexFind "[^0-9]*$" }}
  {{- if not (hasKey $factors $unit) }}
    {{- fail (printf "storage.resources.requests.memory has the unknown unit %q; write it like 2Gi or 512Mi" $unit) }}
  {{- end }}
  {{- toString . | trimSuffix $unit | mulf (get $factors $unit) | int64 }}
{{- end }}

{{/* Converts a duration such as "1m 30s" to whole seconds. Other units do not matter for a drain notice. */}}
{{- define "flashsale.seconds" }}
  {{- $seconds := 0 }}
  {{- range $part := regexFindAll "[0-9.]+[a-z]+" (toString . | nospace) -1 }}
    {{- range $unit, $factor := dict "ms|msec|millis" 0.001 "s|secs?|seconds?" 1 "m|mins?|minutes?" 60 "h|hrs?|hours?" 3600 "d|days?" 86400 }}
      {{- if regexMatch (printf "^[0-9.]+(%s)$" $unit) $part }}
        {{- $seconds = regexFind "[0-9.]+" $part | mulf $factor | addf $seconds }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- ceil $seconds | int }}
{{- end }}
