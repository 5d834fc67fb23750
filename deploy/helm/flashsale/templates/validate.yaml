{{- /* The rules that values.schema.json cannot express or explain. This file renders nothing. */}}
{{- $name := include "flashsale.name" . }}
{{- $config := .Values.config }}
{{- $count := int .Values.storage.count }}

{{- /* A label has 63 characters, and one holds the name, "-gateway" and an 11-character revision suffix. */}}
{{- if not (regexMatch "^[a-z0-9-]{1,44}$" $name) }}
  {{- fail (printf "%s cannot name the pods; choose a release name of up to 34 characters, without dots" $name) }}
{{- end }}

{{- if regexMatch ":[^/]*$" .Values.image.repository }}
  {{- fail "image.repository includes a tag or digest; remove it, and set image.tag to TAG or TAG@DIGEST" }}
{{- end }}

{{- if $config.node }}
  {{- fail "the chart writes config.node; set count, ids and zones under storage or gateways instead" }}
{{- end }}
{{- if hasKey (default dict $config.storage) "data" }}
  {{- fail "config.storage.data must be the pod's volume; remove it, and configure storage.volume instead" }}
{{- end }}
{{- if (default dict $config.storage).require_mark }}
  {{- fail "config.storage.require_mark would keep new pods waiting; remove it, because a pod starts only with its own volume" }}
{{- end }}
{{- if hasKey (default dict $config.tls) "directory" }}
  {{- fail "config.tls.directory must be the mounted Secret; remove it, and set secrets.tls instead" }}
{{- end }}
{{- /* These sections have no boolean settings. */}}
{{- range $section, $settings := pick $config "limits" "history" }}
  {{- range $key, $value := $settings }}
    {{- if kindIs "bool" $value }}
      {{- fail (printf "config.%s.%s is a boolean, which is how YAML reads a bare off; write \"off\" in quotes" $section $key) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- if lt $count (int $config.cluster.replicas) }}
  {{- fail (printf "%v replicas need as many storage nodes; raise storage.count from %d, or lower config.cluster.replicas" $config.cluster.replicas $count) }}
{{- end }}
{{- if gt (add $count .Values.gateways.count) 128 }}
  {{- fail "a cluster has at most 128 nodes; lower storage.count or gateways.count" }}
{{- end }}
{{- $pods := dict }}
{{- range $set := include "flashsale.sets" . | fromYamlArray }}
  {{- range .nodes }}
    {{- if hasKey $pods .id }}
      {{- fail (printf "pods %s and %s both have node id %s; give the new node an unused id in %s.ids" (get $pods .id) .pod .id $set.key) }}
    {{- end }}
    {{- $pods = set $pods .id .pod }}
  {{- end }}
{{- end }}

{{- /* An upgrade that omits the values file would otherwise stop a quorum. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- if gt (sub .spec.replicas $count) 1 }}
    {{- fail (printf "lowering storage.count from %v to %d can stop a quorum; run `flashsale cluster remove-node` for the last pod, then lower it by one" .spec.replicas $count) }}
  {{- end }}
{{- end }}

{{- /* With another name or number of shards, each node would fail at its next start. */}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace $name }}
  {{- $section := get .data "cluster.toml" | regexFind "(?m)^\\[cluster\\]\n(.+\n)*" }}
  {{- range $key := list "name" "shards" }}
    {{- $installed := regexFind (printf "(?m)^%s = .*" $key) $section }}
    {{- if and $installed (ne $installed (pick $config.cluster $key | include "flashsale.toml.pairs")) }}
      {{- fail (printf "config.cluster.%s cannot change, and the ConfigMap %s has %s; pass your values file with that value, or delete the ConfigMap if no volume was written with it" $key $name $installed) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- if and (eq .Values.service.target "gateways") (not .Values.gateways.count) }}
  {{- fail "service.target is gateways, but there are none; raise gateways.count, or set service.target to storage" }}
{{- end }}
{{- if .Values.ingress.enabled }}
  {{- if not .Values.ingress.host }}
    {{- fail "the Ingress has no host; set ingress.host to the name that buyers use, such as shop.example.net" }}
  {{- end }}
{{- end }}
{{- $route := default dict .Values.httpRoute }}
{{- if $route.enabled }}
  {{- if not $route.parentRefs }}
    {{- fail "the route has no Gateway; set httpRoute.parentRefs, such as [{name: public, namespace: edge}]" }}
  {{- end }}
  {{- if not $route.hostnames }}
    {{- fail "the route would take every host of its Gateway; set httpRoute.hostnames, such as [shop.example.net]" }}
  {{- end }}
  {{- if and ($config.tls).http_certificate (not $route.tlsValidation) }}
    {{- fail "the Gateway cannot verify config.tls.http_certificate with ca.crt; set httpRoute.tlsValidation" }}
  {{- end }}
{{- end }}
{{- if and ($route.envoyTrafficPolicy).enabled (not $route.enabled) }}
  {{- fail "the traffic policy has no route; set httpRoute.enabled, or disable httpRoute.envoyTrafficPolicy" }}
{{- end }}
{{- if and (or .Values.ingress.enabled $route.enabled) (not ($config.limits).trusted_proxies) }}
  {{- fail "behind an Ingress or a route, all buyers would share one address and its limits; set config.limits.trusted_proxies to the controller's networks, such as [10.244.0.0/16]" }}
{{- end }}
{{- if and .Values.serviceMonitor.enabled ($config.tls).http_certificate (not .Values.serviceMonitor.tlsConfig) }}
  {{- fail "Prometheus cannot verify config.tls.http_certificate with ca.crt; set serviceMonitor.tlsConfig.serverName to a name in that certificate" }}
{{- end }}
