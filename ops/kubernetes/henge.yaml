# A three-node Henge cluster. README.md explains how to deploy and scale it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: henge
  labels: {app.kubernetes.io/name: henge}
data:
  henge.toml: |
    [cluster]
    # One DNS name per pod. The cluster bootstraps when a majority of these seeds reach each other.
    seeds = ["henge-0.henge-nodes", "henge-1.henge-nodes", "henge-2.henge-nodes"]
    key-file = "/etc/henge/key/cluster.key"
    [store]
    # A percentage of the container's memory limit.
    memory = "75%"
    [admin]
    metrics-listen = "0.0.0.0:11215"
---
# Clients connect here and reach any ready node.
apiVersion: v1
kind: Service
metadata:
  name: henge
  labels: {app.kubernetes.io/name: henge}
spec:
  selector: {app.kubernetes.io/name: henge}
  ports:
    - {name: memcache, port: 11211, targetPort: memcache}
---
# Nodes discover each other here. It includes unready pods, because a node becomes ready only after it has joined.
apiVersion: v1
kind: Service
metadata:
  name: henge-nodes
  labels: {app.kubernetes.io/name: henge}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: henge}
  ports:
    - {name: cluster-tcp, port: 11212, protocol: TCP}
    - {name: cluster-udp, port: 11212, protocol: UDP}
---
# With one replica per item, only one node may be unavailable at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: henge
  labels: {app.kubernetes.io/name: henge}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: henge}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: henge
  labels: {app.kubernetes.io/name: henge}
spec:
  replicas: 3
  serviceName: henge-nodes
  # With ordered startup, the first pod would wait forever for a majority of the seeds.
  podManagementPolicy: Parallel
  # Gives a restarted node time to resync its replicas before the next one restarts.
  minReadySeconds: 15
  selector:
    matchLabels: {app.kubernetes.io/name: henge}
  template:
    metadata:
      labels: {app.kubernetes.io/name: henge}
    spec:
      # The handoff takes about a second, and at most ten. Client connections get five more seconds to close.
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: henge}
      containers:
        - name: henge
          image: henge:0.1.0
          args: [serve, --config, /etc/henge/henge.toml]
          env:
            - {name: HENGE_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: HENGE_CLUSTER_ADVERTISE, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          ports:
            - {name: memcache, containerPort: 11211}
            - {name: cluster-tcp, containerPort: 11212, protocol: TCP}
            - {name: cluster-udp, containerPort: 11212, protocol: UDP}
            - {name: metrics, containerPort: 11215}
          resources:
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            failureThreshold: 2
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: settings, mountPath: /etc/henge/henge.toml, subPath: henge.toml, readOnly: true}
            - {name: key, mountPath: /etc/henge/key, readOnly: true}
      volumes:
        - name: settings
          configMap: {name: henge}
        - name: key
          secret:
            secretName: henge-key
            # A node refuses to start with a world-readable key.
            defaultMode: 0440
  # The node's identity and cluster log. Without them, restarting two of three pods together loses the quorum.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 256Mi}
