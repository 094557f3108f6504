{{- $fullname := include "henge.name" . -}}
{{- if .Values.disruptionBudget.enabled -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $fullname }}
  labels: {{ include "henge.objectLabels" (list .) }}
spec:
  maxUnavailable: 1
  selector: {{ include "henge.podSelector" . }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $fullname }}
  labels: {{ include "henge.objectLabels" (list .) }}
spec:
  podSelector: {{ include "henge.podSelector" . }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {{ include "henge.podSelector" . }}
      ports: [{port: 11212, protocol: TCP}, {port: 11212, protocol: UDP}]
    - from: {{ toJson .Values.networkPolicy.clients }}
      ports:
        {{- range include "henge.clientPorts" . | fromJson }}
        - port: {{ . }}
        {{- end }}
        {{- if include "henge.gatewaysSecret" . }}
        - port: 11212
        {{- end }}
    {{- range include "henge.applications" . | fromJsonArray }}
    {{- if ne .namespace $.Release.Namespace }}
    - from:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ quote .namespace }} } }
      ports: [{port: 11212}]
    {{- end }}
    {{- end }}
    - from: {{ toJson .Values.networkPolicy.monitoring }}
      ports: [{port: 11215}]
    {{- with include "henge.testName" . }}
    - from:
        - podSelector: {matchLabels: {app.kubernetes.io/name: {{ quote . }} } }
      ports:
        {{- range include "henge.clientPorts" $ | fromJson }}
        - port: {{ . }}
        {{- end }}
        - port: 11215
    {{- end }}
{{- end }}
