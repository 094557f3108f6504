{{- /* This file renders nothing. It refuses values that the schema cannot explain. */}}
{{- if .Release.IsInstall }}
{{- with include "henge.replicasWarning" . }}{{ fail . }}{{ end }}
{{- end }}
{{- range $name := list "commonLabels" "podLabels" }}
{{- if hasKey (get $.Values $name | default dict) "app.kubernetes.io/name" }}
{{- fail (printf "the chart selects its pods by the label app.kubernetes.io/name, which is the cluster's name; remove it from %s" $name) }}
{{- end }}
{{- end }}
