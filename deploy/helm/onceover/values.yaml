# The image: built from deploy/docker/Dockerfile and pushed to a registry of yours.
image:
  repository: onceover
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# StatefulSet: a pod that is replaced has the name of the one before, fences it and ends the transaction that it left
# open. Deployment: each pod has a name of its own; a transaction that a killed pod left open stays open until its
# time-out (producer.override.transaction.timeout.ms), and so long read_committed readers of those partitions wait.
workload: StatefulSet
replicas: 2

# The configuration (docs/reference/configuration.md). instance.id, http and shutdown.timeout.ms (for all flows) are set by the chart.
config:
  clusters: {}
  flows: []

# What a stop may take, seconds; the pod's grace period is 30 seconds longer.
shutdownTimeoutSeconds: 30

# Environment from secrets, for ${env:NAME} in the configuration: [{ secretRef: { name: kafka } }]
envFrom: []
# More variables: [{ name: OTEL_EXPORTER_OTLP_ENDPOINT, value: http://collector:4318 }]
env: []
# Secrets mounted as files at /etc/onceover/secrets/NAME, for ${file:/etc/onceover/secrets/NAME/FILE:KEY}.
secretMounts: []

resources:
  requests: { cpu: 500m, memory: 512Mi }
  limits: { memory: 1Gi }

# Pods by lag: needs an adapter that serves the metric as an external one (deploy/README.md has its rule).
autoscaling:
  enabled: false
  minReplicas: 2
  maxReplicas: 8
  metric: onceover_lag_records
  # Records behind for each pod.
  lagPerPod: "100000"

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# A PodMonitor of the Prometheus operator.
podMonitor:
  enabled: false
  interval: 30s
  labels: {}

# Prometheus without the operator finds the pods by these.
podAnnotations:
  prometheus.io/scrape: "true"
  prometheus.io/port: "8080"
  prometheus.io/path: /metrics
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""
