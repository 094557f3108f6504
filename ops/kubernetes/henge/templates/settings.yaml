{{- $fullname := include "henge.name" . -}}
{{- $seeds := list }}
{{- range until (int (min 3 .Values.size)) }}
{{- $seeds = append $seeds (printf "%s-%d.%s-nodes" $fullname . $fullname) }}
{{- end }}
{{- $settings := dict "cluster.seeds" $seeds "cluster.key-file" "/etc/henge/key/cluster.key" }}
{{- $_ := set $settings "client.listen" "0.0.0.0:11211" }}
{{- $_ := set $settings "cluster.replicas" .Values.replicas }}
{{- $_ := set $settings "store.memory" "75%" }}
{{- $_ := set $settings "workers" .Values.workers }}
{{- if .Values.users.existingSecret }}
{{- $_ := set $settings "client.users-file" "/etc/henge/users/users" }}
{{- $_ := set $settings "admin.hide-keys" true }}
{{- end }}
{{- if include "henge.gatewaysSecret" . }}
{{- $_ := set $settings "cluster.gateways-file" "/etc/henge/gateways/gateways" }}
{{- end }}
{{- if .Values.tls.existingSecret }}
{{- $_ := set $settings "client.listen-tls" "0.0.0.0:11214" }}
{{- $_ := set $settings "client.tls-certificate" "/etc/henge/tls/tls.crt" }}
{{- $_ := set $settings "client.tls-key" "/etc/henge/tls/tls.key" }}
{{- if not .Values.tls.keepPlainPort }}{{ $_ := set $settings "client.listen" "none" }}{{ end }}
{{- end }}
{{- with include "henge.diskSize" . }}
{{- $_ := set $settings "disk.path" "/disk" }}
{{- /* The file system needs the rest. */}}
{{- $_ := set $settings "disk.size" (printf "%dMiB" (div (mul (include "henge.mebibytes" .) 9) 10)) }}
{{- if not (hasKey $.Values.settings "store.save-on-stop") }}
{{- if lt (include "henge.mebibytes" $.Values.storage.size | int64) (include "henge.mebibytes" (include "henge.memory" $) | int64) }}
{{- fail (printf "with disk.size, a stopping pod saves its memory in the data directory: set storage.size to at least %s, or store.save-on-stop to false in settings" (include "henge.memory" $)) }}
{{- end }}
{{- end }}
{{- end }}
{{- range $key, $value := .Values.settings }}{{ $_ := set $settings $key $value }}{{ end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}
  labels: {{ include "henge.objectLabels" (list .) }}
data:
  henge.toml: |
    # henge: apply on change
    {{- range $key, $value := $settings }}
    {{ $key }} = {{ toJson $value }}
    {{- end }}
  pre-stop.sh: |
    {{- .Files.Get "files/pre-stop.sh" | trim | nindent 4 }}
