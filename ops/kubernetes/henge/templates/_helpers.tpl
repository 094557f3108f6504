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

{{/* Also the StatefulSet's selector, which cannot change. */}}
{{- define "henge.labels" -}}
{{ printf "{app.kubernetes.io/name: %q}" (include "henge.name" .) }}
{{- end }}

{{/* Under the name of the release, an application's Deployment may have the same labels. */}}
{{- define "henge.podSelector" -}}
{matchLabels: {{ include "henge.labels" . }}, matchExpressions: [{key: statefulset.kubernetes.io/pod-name, operator: Exists}]}
{{- end }}

{{/*
The defaults are not in values.yaml: 'helm upgrade --reuse-values' does not read that file, and Helm 4 does not let the
values.yaml of a parent remove them.
*/}}
{{- define "henge.podSecurityContext" -}}
{{- $given := .Values.podSecurityContext | default dict }}
{{- $context := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if or (not (hasKey .Values "podSecurityContext")) $given.runAsUser }}
{{- $context = merge $context (dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001) }}
{{- end }}
{{- range $key, $value := $given }}
{{- $_ := set $context $key $value }}
{{- if kindIs "invalid" $value }}{{ $_ := unset $context $key }}{{ end }}
{{- end }}
{{- toYaml $context }}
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
