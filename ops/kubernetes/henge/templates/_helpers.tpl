{{/* Also the selector, which cannot change in an existing StatefulSet. */}}
{{- define "henge.labels" -}}
{{ printf "{app.kubernetes.io/name: %q}" .Release.Name }}
{{- end }}

{{/* The client ports by name, as JSON. */}}
{{- define "henge.clientPorts" -}}
{{- $ports := dict }}
{{- if or (not .Values.tls.existingSecret) .Values.tls.keepPlainPort }}{{ $_ := set $ports "memcache" 11211 }}{{ end }}
{{- if .Values.tls.existingSecret }}{{ $_ := set $ports "memcache-tls" 11214 }}{{ end }}
{{- toJson $ports }}
{{- end }}
