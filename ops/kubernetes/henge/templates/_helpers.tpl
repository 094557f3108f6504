{{/*
'helm upgrade --reuse-values' does not read this chart's values.yaml, so every value that an earlier chart lacks can be
missing in these templates.
*/}}

{{/*
The name of the StatefulSet, from which those of all objects, pods and volumes derive. It must never change for an
existing release.

Installed by itself, the chart uses the name of the release. A dependency shares the release with its parent and its
siblings, so it appends its own name or alias, and those of the dependencies above it.
*/}}
{{- define "henge.name" -}}
{{- $path := include "henge.path" . }}
{{- $name := .Values.fullnameOverride | default .Release.Name }}
{{- if and $path (not .Values.fullnameOverride) (not (include "henge.hasReleaseName" .)) }}
{{- $name = regexReplaceAll "[^a-z0-9]+" (printf "%s-%s" $name $path | lower) "-" | trimSuffix "-" }}
{{- /* Kubernetes cannot create the pods of a StatefulSet whose name has more than 52 characters. */}}
{{- if gt (len $name) 52 }}
{{- $name = printf "%s-%s" (trunc 43 $name | trimSuffix "-") (sha256sum $name | trunc 8) }}
{{- end }}
{{- end }}
{{- /* Helm may let one cluster overwrite another. All charts of a release share .Release, so names are noted there. */}}
{{- $owner := get .Release (print "henge/" $name) | default $path }}
{{- if ne $owner $path }}
{{- fail (printf "the dependencies %s and %s would both be named %s; set another fullnameOverride for the new one" $owner $path $name) }}
{{- end }}
{{- $_ := set .Release (print "henge/" $name) $path }}
{{- $name }}
{{- end }}

{{/*
Not empty if this dependency is installed under the name of the release, as chart 0.3 did it. It asks the headless
Service, because operators delete a StatefulSet to resize its volumes. Chart 0.3 did not annotate that Service.
*/}}
{{- define "henge.hasReleaseName" -}}
{{- $path := include "henge.path" . }}
{{- $service := lookup "v1" "Service" .Release.Namespace (printf "%s-nodes" .Release.Name) }}
{{- $notes := dig "metadata" "annotations" dict $service }}
{{- $isOfRelease := eq (get $notes "meta.helm.sh/release-name") .Release.Name }}
{{- $isHenge := dig "spec" "ports" list $service | toJson | contains "cluster-udp" }}
{{- if and $isOfRelease $isHenge (eq $path (get $notes "henge/dependency" | default $path)) }}true{{ end }}
{{- end }}

{{/* The dependencies that lead to this chart, such as "api/henge". Empty if it is installed by itself. */}}
{{- define "henge.path" -}}
{{ .Template.BasePath | dir | splitList "/charts/" | rest | join "/" }}
{{- end }}

{{/* The labels of all selectors. That of the StatefulSet cannot change. */}}
{{- define "henge.labels" -}}
{{ printf "{app.kubernetes.io/name: %q}" (include "henge.name" .) }}
{{- end }}

{{/* The labels of an object, as JSON. It takes a list: the context, then maps that override commonLabels. */}}
{{- define "henge.objectLabels" -}}
{{- $root := first . }}
{{- $labels := dict }}
{{- range prepend (rest .) $root.Values.commonLabels }}
{{- range $key, $value := . }}{{ $_ := set $labels $key $value }}{{ end }}
{{- end }}
{{- set $labels "app.kubernetes.io/name" (include "henge.name" $root) | toJson }}
{{- end }}

{{/*
The name label of the pod of 'helm test'; empty without that pod. No cluster has a dot in its name, so no Service
selects the pod.
*/}}
{{- define "henge.testName" -}}
{{ if dig "enabled" true (.Values.tests | default dict) }}{{ include "henge.name" . }}.test{{ end }}
{{- end }}

{{/* An explanation if replicas looks like a number of pods, which it is in most charts. Otherwise empty. */}}
{{- define "henge.replicasWarning" -}}
{{- $replicas := int .Values.replicas }}
{{- $size := int .Values.size }}
{{- if and (ge $replicas 3) (ge $replicas $size) (not .Values.confirmReplicas) -}}
replicas={{ $replicas }} is not the number of pods: it asks for {{ add1 $replicas }} copies of each item, but size={{ $size }} has room for only {{ $size }}.
For {{ $replicas }} pods, set size={{ $replicas }} and replicas=1. If you do mean the copies, set confirmReplicas=true.
{{- end }}
{{- end }}

{{/* Under the name of the release, an application's Deployment may have the same labels. */}}
{{- define "henge.podSelector" -}}
{matchLabels: {{ include "henge.labels" . }}, matchExpressions: [{key: statefulset.kubernetes.io/pod-name, operator: Exists}]}
{{- end }}

{{/* The size of the disk tier's volume; empty without one. The values of chart 0.3 have no such key. */}}
{{- define "henge.diskSize" -}}
{{ get (.Values.disk | default dict) "size" }}
{{- end }}

{{/* A quantity such as 1.5Gi or 500G in whole MiB. */}}
{{- define "henge.mebibytes" -}}
{{- $unit := regexFind "[A-Za-z]+$" . }}
{{- $bytes := dict "M" 1e6 "G" 1e9 "T" 1e12 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- divf (mulf (trimSuffix $unit .) (get $bytes $unit)) 1048576 | floor | int64 }}
{{- end }}

{{/* The client ports by name, as JSON. */}}
{{- define "henge.clientPorts" -}}
{{- $ports := dict }}
{{- if or (not .Values.tls.existingSecret) .Values.tls.keepPlainPort }}{{ $_ := set $ports "memcache" 11211 }}{{ end }}
{{- if .Values.tls.existingSecret }}{{ $_ := set $ports "memcache-tls" 11214 }}{{ end }}
{{- toJson $ports }}
{{- end }}

{{/* The client ports of a Service. */}}
{{- define "henge.servicePorts" -}}
{{- $protocol := dig "appProtocol" "tcp" (.Values.service | default dict) }}
{{- range $name, $port := include "henge.clientPorts" . | fromJson }}
- {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}{{ with $protocol }}, appProtocol: {{ quote . }}{{ end }} }
{{- end }}
{{- end }}

{{/* The value gateways.applications as JSON, each with its name, namespace and tenant. The tenant "-" is none. */}}
{{- define "henge.applications" -}}
{{- $all := list }}
{{- range .Values.gateways.applications }}
{{- $given := kindIs "string" . | ternary (dict "name" .) . }}
{{- $all = append $all (merge dict $given (dict "namespace" $.Release.Namespace "tenant" "-")) }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* The secret with the keys of all gateways. Empty if no gateway can connect. */}}
{{- define "henge.gatewaysSecret" -}}
{{- if .Values.gateways.applications }}{{ include "henge.name" . }}-gateway-keys
{{- else }}{{ .Values.gateways.existingSecret }}
{{- end }}
{{- end }}
