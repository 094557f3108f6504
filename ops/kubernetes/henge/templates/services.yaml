{{- $fullname := include "henge.name" . -}}
# Clients connect here and reach any ready node.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}
  labels: {{ include "henge.objectLabels" (list .) }}
  {{- with (.Values.service | default dict).annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  selector: {{ include "henge.labels" . }}
  ports:
    {{- range $name, $port := include "henge.clientPorts" . | fromJson }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }} }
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
    - {name: cluster-tcp, port: 11212, protocol: TCP}
    - {name: cluster-udp, port: 11212, protocol: UDP}
    - {name: metrics, port: 11215}
