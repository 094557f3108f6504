{{- if not .Values.key.existingSecret }}
{{- $name := printf "%s-key" (include "henge.name" .) }}
{{- $known := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{ include "henge.objectLabels" (list .) }}
  # The volumes outlive the release, and their nodes accept only this key.
  annotations: {helm.sh/resource-policy: keep}
data:
  cluster.key: {{ dig "data" "cluster.key" (randBytes 32 | b64enc) $known }}
{{- end }}
