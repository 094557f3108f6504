# A three-node Henge cluster, generated from the Helm chart. README.md explains how to deploy and scale it.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: henge
  labels: {"app.kubernetes.io/name":"henge"}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: "henge"}, matchExpressions: [{key: statefulset.kubernetes.io/pod-name, operator: Exists}]}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: henge
  labels: {"app.kubernetes.io/name":"henge"}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: henge
  labels: {"app.kubernetes.io/name":"henge"}
data:
  henge.toml: |
    # henge: apply on change
    client.listen = "0.0.0.0:11211"
    cluster.key-file = "/etc/henge/key/cluster.key"
    cluster.replicas = 1
    cluster.seeds = ["henge-0.henge-nodes","henge-1.henge-nodes","henge-2.henge-nodes"]
    store.memory = "75%"
    workers = 1
  pre-stop.sh: |
    #!/bin/sh
    # Runs before a pod gets SIGTERM. A pod that a scale-down removes is drained, so that it leaves the cluster with no item
    # lost. Any other pod is expected back, and only hands off its slices on SIGTERM.
    #
    #   pre-stop.sh SECONDS    waits that long first, while Kubernetes removes the pod from the Service
    sleep "$1"
    account=/var/run/secrets/kubernetes.io/serviceaccount
    case $KUBERNETES_SERVICE_HOST in
    *:*) server="[$KUBERNETES_SERVICE_HOST]:$KUBERNETES_SERVICE_PORT" ;;
    *) server="$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT" ;;
    esac
    scale=$(curl --silent --show-error --fail --max-time 5 --retry 3 --noproxy '*' --cacert $account/ca.crt \
        --header "Authorization: Bearer $(cat $account/token)" \
        "https://$server/apis/apps/v1/namespaces/$(cat $account/namespace)/statefulsets/${HENGE_NAME%-*}/scale") || exit
    # Empty for a size of 0, when no pod is left to take the items.
    size=$(echo "$scale" | tr -d ' \n' | sed -n 's/.*"spec":{"replicas":\([1-9][0-9]*\).*/\1/p')
    if [ -z "$size" ] || [ "${HENGE_NAME##*-}" -lt "$size" ]; then exit 0; fi
    # A node that is still joining refuses. The grace period ends the attempts.
    until henge drain "$HENGE_NAME" --yes --force; do sleep 1; done
---
# pre-stop.sh reads the size of the StatefulSet to tell a scale-down from a restart.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: henge
  labels: {"app.kubernetes.io/name":"henge"}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [henge]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: henge
  labels: {"app.kubernetes.io/name":"henge"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: henge
subjects:
  - kind: ServiceAccount
    name: henge
---
# Clients connect here and reach any ready node.
apiVersion: v1
kind: Service
metadata:
  name: henge
  labels: {"app.kubernetes.io/name":"henge"}
spec:
  type: ClusterIP
  selector: {app.kubernetes.io/name: "henge"}
  ports:
    - {name: memcache, port: 11211, targetPort: memcache, appProtocol: "tcp" }
---
# Nodes discover each other here. It includes unready pods, because a node becomes ready only after it has joined.
apiVersion: v1
kind: Service
metadata:
  name: henge-nodes
  labels: {"app.kubernetes.io/name":"henge"}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: "henge"}
  ports:
    - {name: cluster-tcp, port: 11212, protocol: TCP, appProtocol: tcp}
    - {name: cluster-udp, port: 11212, protocol: UDP}
    - {name: metrics, port: 11215, appProtocol: http}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: henge
  labels: {"app.kubernetes.io/name":"henge"}
spec:
  replicas: 3
  serviceName: henge-nodes
  # With ordered startup, the first pod would wait forever for the other seeds.
  podManagementPolicy: Parallel
  minReadySeconds: 15
  selector:
    matchLabels: {app.kubernetes.io/name: "henge"}
  template:
    metadata:
      labels: {"app.kubernetes.io/name":"henge"}
    spec:
      terminationGracePeriodSeconds: 600
      enableServiceLinks: false
      serviceAccountName: henge
      securityContext:
        fsGroup: 10001
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: statefulset.kubernetes.io/pod-name
                  operator: Exists
                matchLabels:
                  app.kubernetes.io/name: henge
              topologyKey: kubernetes.io/hostname
            weight: 100
      containers:
        - name: henge
          image: henge:0.8.0
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          args: [serve, --config, /etc/henge/settings/henge.toml]
          env:
            - {name: HENGE_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: HENGE_CLUSTER_ADVERTISE, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: HENGE_ADMIN_METRICS_LISTEN, value: "[$(HENGE_CLUSTER_ADVERTISE)]:11215"}
            # For commands in 'kubectl exec'.
            - {name: HENGE_NODE, value: "unix:/data/admin.sock"}
            - {name: HENGE_ZONE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          ports:
            - {name: memcache, containerPort: 11211 }
            - {name: cluster-tcp, containerPort: 11212, protocol: TCP}
            - {name: cluster-udp, containerPort: 11212, protocol: UDP}
            - {name: metrics, containerPort: 11215}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: "1"
              memory: 1Gi
          lifecycle:
            preStop:
              exec:
                command: [sh, /etc/henge/settings/pre-stop.sh, "5"]
          livenessProbe:
            httpGet:
              path: /livez
              port: metrics
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            failureThreshold: 2
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 2
          startupProbe:
            failureThreshold: 900
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 2
            timeoutSeconds: 5
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: settings, mountPath: /etc/henge/settings, readOnly: true}
            - {name: key, mountPath: /etc/henge/key, readOnly: true}
      volumes:
        - name: settings
          configMap:
            name: henge
        - name: key
          secret:
            secretName: henge-key
            # 0440. A node refuses to start with a world-readable key.
            defaultMode: 288
  # The node's identity and cluster log. Without them, restarting two of three pods together loses the quorum.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 256Mi
