# See docs/kubernetes.md.

image:
  repository: kvstore
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # The names of Secrets.
  pullSecrets: []

# The number of nodes. Change it with `helm upgrade`, which drains surplus nodes first.
replicas: 3
# Rejects `kubectl scale` and autoscalers, on Kubernetes 1.30 or later. Needs the permission to create admission policies.
guardScaling: true

# The sections of the configuration file, with the same settings. See docs/reference/settings.md.
backend:
  # The image has lmdb, sqlite and file. For rocksdb or a plugin, build an image that adds its library.
  type: lmdb
  options: {}
cluster:
  # Cannot be changed later. 64 suits up to eight nodes.
  partitions: 64
  # Long enough for a pod to move to another machine without its partitions being re-replicated.
  replace_after_ms: 300000
limits: {}
log: {}

# Redis listeners, such as [{database: redis, port: 6379}]. Ports 8000, 8001 and 9001 are in use.
redis: []

security:
  # TLS and tokens. Without them, every pod that can reach the nodes has full access.
  enabled: true
  # Whether the chart creates the Secrets. If not, they must already exist.
  generate: true

# One volume for each node. These values cannot change later, but you can enlarge the volumes.
storage:
  size: 8Gi
  # Defaults to the cluster's default storage class.
  className: ""

# A node's memory budget is half of its limit. See docs/deployment.md#memory. If you lower a limit, lower its request too.
resources:
  requests: {cpu: 500m, memory: 2Gi}
  limits: {memory: 2Gi}

service:
  type: ClusterIP
  annotations: {}

backup:
  # An existing PersistentVolumeClaim. Setting it enables backups.
  claim: ""
  schedule: "17 2 * * *"
  # Older snapshots are deleted, except the newest one that is intact.
  keepDays: 14
  # A backup that has not finished by then is stopped, so that the next one can start.
  timeoutMinutes: 360
  # KVBackupOverdue fires after this long without a successful backup. Raise it for a less frequent schedule.
  alertAfterHours: 30

# For `helm template --show-only templates/restore.yaml`, which renders a Job that restores a snapshot.
restore:
  # A file in the backup volume.
  file: ""
  # Without one of the next three, the Job changes nothing and fails if the cluster has other keys or values.
  # Keeps existing keys. If any differ, the Job fails after it has restored the others.
  keep: false
  # Overwrites keys that differ.
  overwrite: false
  # Also deletes the keys that the snapshot lacks.
  replace: false

monitoring:
  # A PodMonitor and a PrometheusRule, for the Prometheus Operator.
  prometheus: false
  # A ConfigMap with the label grafana_dashboard, for Grafana's sidecar.
  dashboard: false
  # The labels by which your Prometheus selects monitors and rules.
  labels: {}

# How long an upgrade waits for drains, and for a cluster that can be restarted. Also raise Helm's --timeout.
scaleTimeout: 5m

# For tools that only render the chart, and therefore cannot tell an install from an upgrade: true at first, then false.
firstInstall: null

# The name of the StatefulSet and the Service. Defaults to the release name.
nameOverride: ""
# Needed only if a release with several stores is rendered, as by Argo CD. It must match the StatefulSet's selector, which cannot change:
# true for component=NAME-node, which new stores should have, and false for component=node.
ownSelector: null
clusterDomain: cluster.local
# For the nodes and the Jobs. Set a field to null if your platform assigns it.
podSecurityContext: {runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001}
nodeSelector: {}
tolerations: []
# Keeps a partition's replicas on different machines even if pods share one. Machine names must fit in 63 characters.
machineAsZone: true
# Also keeps them in different availability zones, and spreads the pods evenly over those. Every machine needs the label
# topology.kubernetes.io/zone. Creates a ClusterRole that lets the pods read their machine's labels.
availabilityZones: false
# For the nodes only.
podAnnotations: {}
podLabels: {}
priorityClassName: ""
affinity: {}

# For the pods that bootstrap, scale, back up, restore and test.
jobs:
  podAnnotations: {}
  podLabels: {}
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 1Gi}
