{{- $fullname := include "henge.name" . -}}
{{- $labels := include "henge.objectLabels" (list . .Values.monitoring.labels) }}
{{- if .Values.monitoring.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $fullname }}
  labels: {{ $labels }}
spec:
  selector:
    matchLabels: {{ include "henge.labels" . }}
  endpoints:
    # The rules need Henge's own labels "cluster" and "node".
    - {port: metrics, interval: 15s, honorLabels: true}
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $fullname }}
  labels: {{ $labels }}
spec:
  {{- .Files.Get "files/henge.rules.yml" | nindent 2 }}
{{- end }}
