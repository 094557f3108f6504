{{- if .Values.gateways.applications }}
{{- $fullname := include "henge.name" . }}
{{- $lines := list }}
{{- range include "henge.applications" . | fromJsonArray }}
{{- $name := printf "%s-%s-gateway" $fullname .name }}
{{- $known := lookup "v1" "Secret" .namespace $name }}
{{- $key := dig "data" "gateway.key" (randBytes 32 | b64enc) $known | b64dec | trim }}
{{- $lines = append $lines (printf "%s %s read,write,flush %s\n" .name .tenant $key) }}
{{- /* The key file is relative to the settings file, so a pod can mount the secret anywhere. */}}
{{- $settings := dict "cluster.gateway-key-file" "gateway.key" }}
{{- $_ := set $settings "cluster.seeds" (list (printf "%s-nodes.%s.svc" $fullname $.Release.Namespace)) }}
{{- if ne .tenant "-" }}{{ $_ := set $settings "client.listen" (list (printf "%s=11211" .tenant)) }}{{ end }}
{{- $settings = merge $settings (pick ($.Values.settings | default dict) "cluster.name" "store.max-item-size") }}
{{- $text := "" }}
{{- range $key, $value := $settings }}{{ $text = printf "%s%s = %s\n" $text $key (toJson $value) }}{{ end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ quote .namespace }}
  labels: {{ include "henge.objectLabels" (list $) }}
data:
  gateway.key: {{ b64enc $key }}
  gateway.toml: {{ b64enc $text }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "henge.gatewaysSecret" . }}
  labels: {{ include "henge.objectLabels" (list .) }}
data:
  gateways: {{ join "" $lines | b64enc }}
{{- end }}
