{{- $fullname := include "henge.name" . -}}
{{- $diskSize := include "henge.diskSize" . }}
{{- $secrets := dict "key" (.Values.key.existingSecret | default (printf "%s-key" $fullname)) }}
{{- with .Values.users.existingSecret }}{{ $_ := set $secrets "users" . }}{{ end }}
{{- with include "henge.gatewaysSecret" . }}{{ $_ := set $secrets "gateways" . }}{{ end }}
{{- with .Values.tls.existingSecret }}{{ $_ := set $secrets "tls" . }}{{ end }}
{{- /* Kubernetes would silently drop one of two variables or volumes with the same name. */}}
{{- range .Values.extraEnv }}
{{- if has .name (list "HENGE_NAME" "HENGE_CLUSTER_ADVERTISE" "HENGE_ADMIN_METRICS_LISTEN" "HENGE_NODE") }}
{{- fail (printf "the chart sets %s itself; remove it from extraEnv" .name) }}
{{- else if and (eq .name "HENGE_ZONE") (ne $.Values.zones "none") }}
{{- fail "the chart sets HENGE_ZONE itself; to set it in extraEnv, set zones to none" }}
{{- end }}
{{- end }}
{{- range .Values.extraVolumes }}
{{- if or (has .name (list "data" "disk" "settings" "host-clock")) (hasKey $secrets .name) }}
{{- fail (printf "the chart uses the volume name %s itself; choose another one in extraVolumes" .name) }}
{{- end }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $fullname }}
  labels: {{ include "henge.objectLabels" (list .) }}
spec:
  replicas: {{ .Values.size }}
  serviceName: {{ $fullname }}-nodes
  # With ordered startup, the first pod would wait forever for the other seeds.
  podManagementPolicy: Parallel
  minReadySeconds: {{ kindIs "invalid" .Values.minReadySeconds | ternary 15 .Values.minReadySeconds | int }}
  {{- with .Values.persistentVolumeClaimRetentionPolicy }}
  persistentVolumeClaimRetentionPolicy: {{ toJson . }}
  {{- end }}
  selector:
    matchLabels: {{ include "henge.labels" . }}
  template:
    metadata:
      labels: {{ include "henge.objectLabels" (list . .Values.podLabels) }}
      {{- $annotations := .Values.podAnnotations | default dict | deepCopy }}
      {{- with include "henge.restartChecksum" . }}{{ $_ := set $annotations "henge/settings-checksum" . }}{{ end }}
      {{- with $annotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- include "henge.podFields" . | nindent 6 }}
      affinity:
        {{- include "henge.affinity" . | nindent 8 }}
      {{- if eq .Values.zones "zone" }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: {{ eq .Values.spread "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector: {{ include "henge.podSelector" . }}
      {{- end }}
      {{- with .Values.initContainers }}
      initContainers: {{ toJson . }}
      {{- end }}
      containers:
        - name: henge
          {{- include "henge.containerFields" (dict "Values" .Values "Chart" .Chart "isPrivileged" .Values.hostClock) | nindent 10 }}
          args: [serve, --config, /etc/henge/settings/henge.toml]
          env:
            - {name: HENGE_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: HENGE_CLUSTER_ADVERTISE, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: HENGE_ADMIN_METRICS_LISTEN, value: "[$(HENGE_CLUSTER_ADVERTISE)]:11215"}
            # For commands in 'kubectl exec'.
            - {name: HENGE_NODE, value: "unix:/data/admin.sock"}
            {{- if eq .Values.zones "machine" }}
            - {name: HENGE_ZONE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            {{- else if eq .Values.zones "zone" }}
            - {name: HENGE_ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            {{- range $name, $port := include "henge.clientPorts" . | fromJson }}
            - {name: {{ $name }}, containerPort: {{ $port }} }
            {{- end }}
            - {name: cluster-tcp, containerPort: 11212, protocol: TCP}
            - {name: cluster-udp, containerPort: 11212, protocol: UDP}
            - {name: metrics, containerPort: 11215}
          resources:
            {{- include "henge.resources" . | nindent 12 }}
          lifecycle:
            preStop:
              exec:
                command: [sh, /etc/henge/settings/pre-stop.sh, {{ .Values.stopDelaySeconds | quote }}]
          {{- include "henge.probes" . | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if $diskSize }}
            - {name: disk, mountPath: /disk}
            {{- end }}
            - {name: settings, mountPath: /etc/henge/settings, readOnly: true}
            {{- range $name, $_ := $secrets }}
            - {name: {{ $name }}, mountPath: /etc/henge/{{ $name }}, readOnly: true}
            {{- end }}
            {{- with .Values.hostClock }}
            - {name: host-clock, mountPath: {{ . }}, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        {{- range .Values.sidecars }}
        - {{ toJson . }}
        {{- end }}
      volumes:
        - name: settings
          configMap:
            name: {{ $fullname }}
        {{- range $name, $secret := $secrets }}
        - name: {{ $name }}
          secret:
            secretName: {{ $secret }}
            # 0440. A node refuses to start with a world-readable key.
            defaultMode: 288
        {{- end }}
        {{- with .Values.hostClock }}
        - name: host-clock
          hostPath: {path: {{ . }}, type: CharDevice}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  {{- /* The claims get no common labels, because Kubernetes refuses every change of these templates. */}}
  # The node's identity and cluster log. Without them, restarting two of three pods together loses the quorum.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
    {{- if $diskSize }}
    - metadata:
        name: disk
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.disk.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $diskSize }}
    {{- end }}
