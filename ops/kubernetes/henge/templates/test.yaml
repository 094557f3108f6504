{{- if include "henge.testName" . }}
{{- $fullname := include "henge.name" . }}
{{- $labels := include "henge.objectLabels" (list . .Values.podLabels) | fromJson -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $fullname }}-test
  labels: {{ set $labels "app.kubernetes.io/name" (include "henge.testName" .) | toJson }}
  {{- /* The pod stays until the next test, because 'helm test --logs' reads it after the hook has ended. */}}
  annotations: {{ merge (dict "helm.sh/hook" "test") (.Values.podAnnotations | default dict) | toJson }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- include "henge.podFields" . | nindent 2 }}
  {{- with (.Values.affinity | default dict).nodeAffinity }}
  affinity: {nodeAffinity: {{ toJson . }} }
  {{- end }}
  containers:
    - name: test
      {{- include "henge.containerFields" . | nindent 6 }}
      command:
        - bash
        - -c
        - |
          {{- .Files.Get "files/test.sh" | trim | nindent 10 }}
        - test.sh
      args:
        - {{ dig "waitSeconds" 120 (.Values.tests | default dict) | quote }}
        - {{ quote $fullname }}
        - {{ quote .Values.size }}
        {{- range include "henge.clientPorts" . | fromJson }}
        - {{ quote . }}
        {{- end }}
      resources:
        requests: {cpu: 100m, memory: 64Mi}
        limits: {cpu: 100m, memory: 64Mi}
{{- end }}
