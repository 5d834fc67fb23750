{{/* Renders a map of sections as TOML. Helm's toToml can write 3 as 3.0, which a node rejects. */}}
{{- define "flashsale.toml" }}
  {{- range $name, $section := . }}
    {{- if kindIs "slice" $section }}
      {{- range $section }}
        {{- printf "\n[[%s]]\n%s\n" $name (include "flashsale.toml.pairs" .) }}
      {{- end }}
    {{- else if $section }}
      {{- printf "\n[%s]\n%s\n" $name (include "flashsale.toml.pairs" $section) }}
    {{- end }}
  {{- end }}
{{- end }}

{{/* One line for each value that is not null. */}}
{{- define "flashsale.toml.pairs" }}
  {{- $lines := list }}
  {{- range $name, $value := . }}
    {{- if not (kindIs "invalid" $value) }}
      {{- $key := regexMatch "^[\\w-]+$" $name | ternary $name (toRawJson $name) }}
      {{- $lines = printf "%s = %s" $key (include "flashsale.toml.value" $value) | append $lines }}
    {{- end }}
  {{- end }}
  {{- join "\n" $lines }}
{{- end }}

{{/* JSON's strings, numbers and booleans are also TOML's. */}}
{{- define "flashsale.toml.value" }}
  {{- if kindIs "map" . }}
    {{- include "flashsale.toml.pairs" . | replace "\n" ", " | printf "{ %s }" }}
  {{- else if kindIs "slice" . }}
    {{- $items := list }}
    {{- range . }}
      {{- $items = include "flashsale.toml.value" . | append $items }}
    {{- end }}
    {{- join ", " $items | printf "[%s]" }}
  {{- else }}
    {{- toRawJson . }}
  {{- end }}
{{- end }}
