{{- $fullname := include "henge.name" . }}
{{- $service := .Values.service | default dict -}}
# Clients connect here and reach any ready node.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}
  labels: {{ include "henge.objectLabels" (list .) }}
  {{- with $service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{ include "henge.labels" . }}
  ports:
    {{- include "henge.servicePorts" . | trim | nindent 4 }}
{{- if $service.headless }}
---
# For clients that resolve a name to a list of servers.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}-headless
  labels: {{ include "henge.objectLabels" (list .) }}
spec:
  clusterIP: None
  selector: {{ include "henge.labels" . }}
  ports:
    {{- include "henge.servicePorts" . | trim | nindent 4 }}
{{- end }}
---
# Nodes discover each other here. It includes unready pods, because a node becomes ready only after it has joined.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}-nodes
  labels: {{ include "henge.objectLabels" (list .) }}
  {{- with include "henge.path" . }}
  annotations: {henge/dependency: {{ quote . }} }
  {{- end }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "henge.labels" . }}
  ports:
    - {name: cluster-tcp, port: 11212, protocol: TCP, appProtocol: tcp}
    - {name: cluster-udp, port: 11212, protocol: UDP}
    - {name: metrics, port: 11215, appProtocol: http}
