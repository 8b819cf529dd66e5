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

# The sections of the configuration file, with the same settings. See docs/configuration.md.
backend:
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

# One volume for each node. Kubernetes does not allow changing these values later.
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
  # Older snapshots are deleted after each successful backup.
  keepDays: 14

# For `helm template --show-only templates/restore.yaml`, which renders a Job that restores a snapshot.
restore:
  # A file in the backup volume.
  file: ""
  # Also overwrites keys that differ, and deletes those that the snapshot lacks.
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
clusterDomain: cluster.local
# For the nodes and the Jobs. Set a field to null if your platform assigns it.
podSecurityContext: {runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001}
nodeSelector: {}
tolerations: []
# Keeps a partition's replicas on different machines even if pods share one. Machine names must fit in 63 characters.
machineAsZone: true
# For the nodes only.
podAnnotations: {}
podLabels: {}
priorityClassName: ""
affinity: {}
