# The name of the StatefulSet and the client Service. Defaults to the name of the release, and in a dependency to
# RELEASE-henge or RELEASE-ALIAS. Changing it creates a new, empty cluster.
fullnameOverride: ""

# global.imageRegistry, which a parent chart may set, replaces the registry of image.repository.
image:
  repository: henge
  # Defaults to the chart's appVersion.
  tag: ""
  # Such as sha256:4f53... If it is set, the tag is not used.
  digest: ""
  # Always, IfNotPresent or Never. If empty, Kubernetes chooses.
  pullPolicy: ""
  pullSecrets: []

# The number of pods.
size: 3
# Replicas of each item, in addition to its primary. This is not the number of pods.
replicas: 1
# An installation is refused if replicas is 3 or more and not below size, unless this is true. An upgrade only warns.
confirmReplicas: false
# The memory limit of each pod. The store takes up to 75% of it. It must be at least 128Mi, and 8Mi more for each
# further worker.
memory: 1Gi
# The CPU request of each pod, and its number of worker threads.
workers: 1
# Requests and limits, such as {limits: {cpu: 2}}. They override those that follow from memory and workers, and a limit
# here also sets the default request: that for memory always, that for CPU if it is below workers.
resources: {}

# "required" gives each pod a machine of its own. With "preferred", one machine can hold a quorum of the pods.
spread: required
# The failure domain that an item and its replicas do not share: "machine", "zone" or "none".
# "zone" needs Kubernetes 1.35 or newer, which copies the label topology.kubernetes.io/zone to pods.
zones: machine
nodeSelector: {}
tolerations: []
# These rules apply in addition to that of spread.
affinity: {}
priorityClassName: ""

# Labels for all objects and pods, but not for the volume claims. The chart sets app.kubernetes.io/name itself.
commonLabels: {}
podLabels: {}
podAnnotations: {}
# The clients' Service.
service:
  # ClusterIP, NodePort or LoadBalancer. The last two can expose the cache: set users, or limit the sources.
  type: ClusterIP
  loadBalancerSourceRanges: []
  # Of the client ports. With tcp, a service mesh does not try to detect the protocol.
  appProtocol: tcp
  # Adds the Service NAME-headless, whose name has the addresses of all ready pods.
  headless: false
  annotations: {}
serviceAccount:
  annotations: {}

# More entries for env, volumes and volumeMounts of the nodes. A HENGE_ variable overrides settings.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
# More containers in each pod, with their own resources.
sidecars: []
initContainers: []

# How long a restarted pod must be ready before a rollout goes on.
minReadySeconds: 15
# Times and thresholds that replace the chart's, such as {periodSeconds: 5, failureThreshold: 6}. By default a starting
# pod has 30 minutes to load its saved store, or a second for every 25Mi of memory if that is longer.
startupProbe: {}
readinessProbe: {}
livenessProbe: {}

# The device with the clock of the machines' host, such as /dev/ptp_kvm; see docs/clocks.md. Every machine must have it.
# Kubernetes lets only a privileged container open a device, so this makes the nodes privileged.
hostClock: ""

# Fields of the pods' security context. By default runAsUser, runAsGroup and fsGroup are 10001. A value without runAsUser
# has none of these defaults, so {} lets OpenShift assign the ids. Elsewhere the pods need an fsGroup.
# podSecurityContext: {runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001}

key:
  # A secret with the entry cluster.key. If empty, the first installation generates one.
  existingSecret: ""
users:
  # A secret with the entry users, written by 'henge user add'. If empty, clients need no password.
  existingSecret: ""
gateways:
  # Each application gets the secret NAME-APPLICATION-gateway, with the key and the settings of its gateways. An entry
  # is a name, or {name: shop, namespace: shop, tenant: shop} for another namespace or a key space of its own.
  applications: []
  # Instead, a secret with the entry gateways, written by 'henge gateway-key add'. Without either, no gateway can connect.
  existingSecret: ""
tls:
  # A secret of the type kubernetes.io/tls. It opens port 11214.
  existingSecret: ""
  # Whether the unencrypted port 11211 stays open then.
  keepPlainPort: false

# More settings, such as {client.max-connections: 4096, cache-aside.prefixes: ["page:"]}. They override those of the chart.
# Give each new cluster its own cluster.name here, because pods of different clusters reuse each other's addresses.
settings: {}

# How long a pod keeps accepting connections after Kubernetes has begun to remove it from the Service.
stopDelaySeconds: 5
# The longest stop. A pod that a scale-down removes needs it to move its items.
terminationGracePeriodSeconds: 600

# The volume of the data directory.
storage:
  size: 256Mi
  className: ""
# A second volume, for the disk tier. Its file takes 90% of it. A stopping pod then saves its memory in the data
# directory, so storage.size must be at least memory.
disk:
  # Such as 500Gi. If empty, there is no disk tier.
  size: ""
  className: ""
# With {whenDeleted: Delete}, uninstalling deletes the volume claims; with {whenScaled: Delete}, a scale-down deletes
# those of the removed pods. By default they stay. Never scale to 0 with the latter: the cluster would lose its log.
persistentVolumeClaimRetentionPolicy: {}

disruptionBudget:
  enabled: true
networkPolicy:
  enabled: false
  # Lists of NetworkPolicy peers. The cluster port is open to Henge's own pods only.
  clients: [{podSelector: {}}]
  monitoring: [{namespaceSelector: {}}]
# Needs the Prometheus operator.
monitoring:
  serviceMonitor: false
  rules: false
  # For the operator's selectors.
  labels: {}
# The pod of 'helm test'. The network policy lets it reach the client and metrics ports.
tests:
  enabled: true
  # How long it waits for the nodes. Keep it below the --timeout of 'helm test', by default 5 minutes.
  waitSeconds: 120
