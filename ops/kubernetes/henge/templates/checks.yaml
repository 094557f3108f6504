{{- /* This file renders nothing. It refuses values that the schema cannot explain. */}}
{{- if .Release.IsInstall }}
{{- with include "henge.replicasWarning" . }}{{ fail . }}{{ end }}
{{- end }}
{{- range $name := list "commonLabels" "podLabels" }}
{{- if hasKey (get $.Values $name | default dict) "app.kubernetes.io/name" }}
{{- fail (printf "the chart selects its pods by the label app.kubernetes.io/name, which is the cluster's name; remove it from %s" $name) }}
{{- end }}
{{- end }}
{{- /* With this much, the node fits its store into the limit. With less, it may refuse to start. */}}
{{- $workers := get (.Values.settings | default dict) "workers" | default .Values.workers | int }}
{{- $least := add 120 (mul 8 $workers) }}
{{- if lt (include "henge.memory" . | include "henge.mebibytes" | int64) $least }}
{{- fail (printf "a pod with %d worker(s) could exceed its memory limit of %s; set memory to at least %dMi" $workers (include "henge.memory" .) $least) }}
{{- end }}
{{- if and .Values.gateways.applications .Values.gateways.existingSecret }}
{{- fail "the nodes read one gateways file; set either gateways.applications or gateways.existingSecret" }}
{{- end }}
{{- $places := list }}
{{- range include "henge.applications" . | fromJsonArray }}
{{- $place := printf "%s/%s" .namespace .name }}
{{- if has $place $places }}{{ fail (printf "gateways.applications has %s twice; remove one" $place) }}{{ end }}
{{- $places = append $places $place }}
{{- end }}
{{- with .Values.service }}
{{- if and .loadBalancerSourceRanges (ne (toString .type) "LoadBalancer") }}
{{- fail "service.loadBalancerSourceRanges has no effect unless service.type is LoadBalancer" }}
{{- end }}
{{- end }}
