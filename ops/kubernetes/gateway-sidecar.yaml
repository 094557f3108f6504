# An application with a gateway in its pod; it connects to 127.0.0.1:11211. The chart's value
# gateways.applications={web} creates its secret.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 2
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      # Lets the gateway read its key. Omit it on OpenShift, which assigns the group.
      securityContext: {fsGroup: 10001}
      containers:
        - name: web
          image: web:latest
      # A sidecar (Kubernetes 1.29 or newer) starts before the application and stops after it.
      initContainers:
        - name: henge-gateway
          restartPolicy: Always
          image: henge:0.8.0
          args:
            - gateway
            - --config=/etc/henge/gateway/gateway.toml
            - --data-dir=/data
            # The address that the kubelet probes, IPv4 or IPv6.
            - --metrics-listen=[$(POD_IP)]:11215
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          ports:
            - {name: metrics, containerPort: 11215}
          # Not /readyz: the application should run without its cache too.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: henge-gateway, mountPath: /etc/henge/gateway, readOnly: true}
            - {name: henge-data, mountPath: /data}
      volumes:
        - name: henge-gateway
          secret: {secretName: henge-web-gateway, defaultMode: 0440}
        # Failed deletes and the list of nodes outlast a crash of the gateway here.
        - name: henge-data
          emptyDir: {}
