{{/* The fields that a node's pod and the pod of 'helm test' share. */}}
{{- define "henge.podFields" -}}
enableServiceLinks: false
serviceAccountName: {{ include "henge.name" . }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
securityContext:
  {{- include "henge.podSecurityContext" . | nindent 2 }}
{{- end }}

{{/* The fields that their containers share. */}}
{{- define "henge.containerFields" -}}
{{- $image := .Values.image }}
{{- $repository := $image.repository }}
{{- with (.Values.global | default dict).imageRegistry }}
{{- /* A first part with a dot or a port, or localhost, is a registry. */}}
{{- $repository = printf "%s/%s" (trimSuffix "/" .) (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $repository "") }}
{{- end -}}
image: {{ $repository }}{{ with $image.digest }}@{{ . }}{{ else }}:{{ $image.tag | default .Chart.AppVersion }}{{ end }}
{{- with $image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
securityContext:
  {{- if .isPrivileged }}
  privileged: true
  {{- else }}
  allowPrivilegeEscalation: false
  {{- end }}
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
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

{{/* The value affinity, with the chart's own rule that keeps the pods on different machines. */}}
{{- define "henge.affinity" -}}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- $kind := printf "%sDuringSchedulingIgnoredDuringExecution" .Values.spread }}
{{- $rule := printf "topologyKey: kubernetes.io/hostname\nlabelSelector: %s" (include "henge.podSelector" .) | fromYaml }}
{{- if eq .Values.spread "preferred" }}{{ $rule = dict "weight" 100 "podAffinityTerm" $rule }}{{ end }}
{{- $rules := $affinity.podAntiAffinity | default dict }}
{{- $_ := set $rules $kind (prepend (get $rules $kind | default list) $rule) }}
{{- set $affinity "podAntiAffinity" $rules | toYaml }}
{{- end }}

{{/* The probes of a node, with the times of the values. */}}
{{- define "henge.probes" -}}
{{- /* A node opens the port only when it has loaded its saved store, which a killed node would lose. */}}
{{- $seconds := max 1800 (div (include "henge.memory" . | include "henge.mebibytes") 25) }}
{{- $period := dig "periodSeconds" 2 (.Values.startupProbe | default dict) }}
{{- $live := dict "path" "/livez" "port" "metrics" }}
{{- $probes := dict }}
{{- $_ := set $probes "startupProbe" (dict "httpGet" $live "periodSeconds" 2 "timeoutSeconds" 5 "failureThreshold" (divf $seconds $period | ceil | int)) }}
{{- $_ := set $probes "readinessProbe" (dict "httpGet" (dict "path" "/readyz" "port" "metrics") "periodSeconds" 2 "failureThreshold" 2) }}
{{- $_ := set $probes "livenessProbe" (dict "httpGet" $live "initialDelaySeconds" 10 "periodSeconds" 10 "timeoutSeconds" 5) }}
{{- range $name, $probe := $probes }}
{{- range $key, $value := index $.Values $name }}{{ $_ := set $probe $key $value }}{{ end }}
{{- end }}
{{- toYaml $probes }}
{{- end }}

{{/* The memory limit of a node. */}}
{{- define "henge.memory" -}}
{{ dig "limits" "memory" .Values.memory (.Values.resources | default dict) }}
{{- end }}

{{/* The value resources, completed from memory and workers. Kubernetes refuses a request above its limit. */}}
{{- define "henge.resources" -}}
{{- $given := .Values.resources | default dict }}
{{- $memory := include "henge.memory" . }}
{{- $cpu := toString .Values.workers }}
{{- with dig "limits" "cpu" "" $given | toString }}
{{- if lt (divf (trimSuffix "m" .) (hasSuffix "m" . | ternary 1000 1)) (float64 $cpu) }}{{ $cpu = . }}{{ end }}
{{- end }}
{{- $resources := dict "requests" (dict "cpu" $cpu "memory" $memory) "limits" (dict "memory" $memory) }}
{{- range $kind, $quantities := $given }}
{{- range $name, $quantity := $quantities }}{{ $_ := set (get $resources $kind) $name $quantity }}{{ end }}
{{- end }}
{{- $request := $resources.requests.memory }}
{{- if gt (include "henge.mebibytes" $request | int64) (include "henge.mebibytes" $memory | int64) }}
{{- fail (printf "resources.requests.memory is above the limit of %s; set memory or resources.limits.memory to at least %s" $memory $request) }}
{{- end }}
{{- toYaml $resources }}
{{- end }}

{{/*
A checksum of the given settings that a running node cannot apply, so that a change of them rolls the pods. Empty if
there are none. The chart's own settings follow from values that change the pods anyway.
*/}}
{{- define "henge.restartChecksum" -}}
{{- $settings := .Values.settings | default dict | deepCopy }}
{{- /* Without resources, workers sets the CPU request. */}}
{{- if .Values.resources }}{{ $settings = merge $settings (dict "workers" .Values.workers) }}{{ end }}
{{- range .Files.Get "files/reloadable.txt" | trim | splitList "\n" }}{{ $_ := unset $settings (trim .) }}{{ end }}
{{- /* A pod with a new cluster name cannot join the others, so a rollout would never end. */}}
{{- $_ := unset $settings "cluster.name" }}
{{- with $settings }}{{ toJson . | sha256sum }}{{ end }}
{{- end }}
