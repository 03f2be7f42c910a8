# See examples/ for complete values for one, three and five nodes.

image:
  repository: twgd              # the repository that you pushed the image to
  tag: ""                       # defaults to the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []               # names of Secrets

# Number of nodes. Each has its own volume and uses its pod's ordinal. Scaling restarts no pods.
replicas: 3

# Autoscales the nodes on twg_ingest_pressure, with "replicas" as the minimum. Needs a cluster, KEDA,
# and a Prometheus that scrapes the nodes.
keda:
  enabled: false
  prometheus: http://prometheus-operated.monitoring:9090
  pressure: 0.8                 # target average per node
  maxReplicas: 10               # nodes beyond the number of partitions are idle

cluster:
  # Number of voters: 0 (standalone), 1, 3, 5 or 7. To change it later, also run
  # "twgd tune cluster.size=N".
  size: 3
  name: ""                      # defaults to the release name
  # A Secret with the key "secret", shared by all nodes. Required if size is above 0.
  secretName: ""
  # Additional "cluster" options, such as backup: {to: "s3://bucket/twgd"}
  # resume_with defaults to lowest here, so that pod 0 resumes alone after scaling to zero.
  config: {}

# Additional "node" options, such as log: {format: json}
node: {}

# The configuration version, which selects the defaults of all streams. Set 2 for a
# new release. It is 1 unless you set it, so that an upgrade changes no stream.
version: 1

# Stream configurations, keyed by stream name. Each is rendered to a separate
# file. A change takes effect without a restart, unless you set node: {reload: manual}.
#   orders:
#     source: {kafka: {brokers: [kafka:9092], topics: [orders], group: twgd-orders}}
#     raw: {to: "s3://bucket/raw?region=eu-central-1"}
#     audit: {time_share: 0.8} # lets background audits keep up with a busy stream
#     sinks:
#       - {name: db, heartbeat: 1h, postgres: {dsn: "${PG_DSN}", table: orders}}
streams: {}

# Keeps each stream's quarantine in <raw.to>/_quarantine, unless it sets quarantine.to. Set it if there
# are several pods: otherwise each has a part on its own volume, which "twgd forget" can miss.
sharedQuarantine: false

# The Service NAME-ingest, which leads to the ready nodes. It has the port of each source with an
# option such as listen: "0.0.0.0:8080". The port must be a number, not a variable.
service:
  type: ClusterIP
  clusterIP: ""                 # None, for clients that balance by DNS
  annotations: {}

# Admits only the release's own pods, and anyone to the ports of NAME-ingest. The kubelet's probes and
# "kubectl port-forward" still work. Prometheus needs a rule for port 7480; see examples/five-nodes.yaml.
networkPolicy:
  enabled: false
  ingress: []                   # further rules

# Runs "twgd validate" in a Job before each upgrade, so that an invalid change fails it. Turn it off
# if the configuration needs files on the nodes' volumes, or to move a raw store.
validate: true

# Schema registries, as in the "registries" section.
registries: []

# Secrets to mount as files. Reference them as ${file:/etc/twgd/secrets/NAME/KEY}
secrets: []                     # names of Secrets

# Environment variables, including S3 credentials. Reference them as ${NAME}
env: []                         # - {name: PG_DSN, valueFrom: {secretKeyRef: {name: twgd-db, key: dsn}}}
envFrom: []                     # - {secretRef: {name: twgd-s3}}

serviceAccount:
  name: default                 # with an IAM role, S3 needs no static credentials
  automountToken: false

# Per-node volume for the node's identity, the cluster state, and the raw store if that is a local
# directory. Kubernetes cannot change these values in place: such an upgrade fails and prints the steps.
storage:
  size: 10Gi
  className: ""                 # empty selects the default StorageClass

# Stream budgets and sink queues are scaled down to fit the memory limit, with a warning.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

# Raised if necessary to 10 seconds more than node.shutdown_grace (25s), during which a node flushes,
# hands over and makes the final backup.
terminationGracePeriodSeconds: 40

# Calls "twgd stop" before SIGTERM. Only needed if another container in the pod, such as a service
# mesh proxy, would exit before the node has handed over.
preStop: false

# Readiness probe. /live checks that the node responds and its HTTP and Flight sources listen. /ready
# requires all streams to be reading, so a Kafka outage would stall a rollout.
readinessPath: /live
# How long a pod must be ready before a rollout continues.
minReadySeconds: 30

# How many nodes a drain may take down at once.
podDisruptionBudget:
  maxUnavailable: 1

# Pods are spread across hosts and zones where possible. Set an affinity to enforce this.
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# Added to every pod, including those of Jobs: for lookup files, modules or a shared directory.
extraVolumes: []                # - {name: lookups, configMap: {name: lookups}}
extraVolumeMounts: []           # - {name: lookups, mountPath: /etc/twgd/lookups}
initContainers: []              # a sidecar has restartPolicy: Always

# Each replaces a default that meets the "restricted" Pod Security Standard: user and fsGroup 65532,
# a read-only root file system and no capabilities.
podSecurityContext: {}
securityContext: {}

# Runs "twgd restore" in a Job, after most voters have lost their volumes. Needs replicas: 0.
# See docs/production/kubernetes.md.
restore:
  node: ""                      # the pod whose volume the cluster continues on
  from: disk                    # or backup, if that volume is empty
  lost: []                      # the other voters

# Recovery nodes only backfill sinks from raw. They require a cluster
# and a shared raw store.
recovery:
  enabled: false
  replicas: 1                   # without KEDA
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 1Gi}
  # Autoscales on the backlog, down to zero. Needs KEDA, and a Prometheus that scrapes the nodes.
  keda:
    enabled: false
    prometheus: http://prometheus-operated.monitoring:9090
    bytesPerNode: "10000000000" # backlog bytes per replica
    maxReplicas: 10

# For the Prometheus operator.
podMonitor:
  enabled: false
  interval: 30s
  labels: {}
  endpoint: {}                  # with node.http_password or node.http_tls: basicAuth, scheme, tlsConfig

# The alerts of docs/production/alerts.md, for the Prometheus operator.
prometheusRule:
  enabled: false
  labels: {}
