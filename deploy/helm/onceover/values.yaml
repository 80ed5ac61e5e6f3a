# The image: built from deploy/docker/Dockerfile and pushed to a registry of yours.
image:
  repository: onceover
  # Default: the chart's appVersion.
  tag: ""
  # Pins the image, whatever its tag: "sha256:..."
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The objects are named RELEASE-onceover. nameOverride replaces "onceover", and fullnameOverride the whole name.
nameOverride: ""
fullnameOverride: ""
# Labels for every object and pod.
commonLabels: {}

# StatefulSet: a pod that is replaced has the name of the one before, fences it and ends the transaction that it left
# open. Deployment: each pod has a name of its own; a transaction that a killed pod left open stays open until its
# time-out (producer.override.transaction.timeout.ms), and so long read_committed readers of those partitions wait.
workload: StatefulSet
replicas: 2

# The configuration file as text, such as the one that onceover init writes: --set-file configFile=onceover.yaml
# The chart appends instance.id, http, log and shutdown.timeout.ms. The file is stored in a ConfigMap, so keep secrets out of it.
configFile: ""
# The configuration as values, in place of configFile. Helm sorts its keys and drops its comments.
config:
  clusters: {}
  flows: []

# Begins each pod's instance id, which is otherwise NAMESPACE.POD. If releases in several Kubernetes clusters run the same flows, give
# each its own, such as the cluster's name.
instanceIdPrefix: ""

# Files beside the configuration, such as a transform module or krb5.conf. Each key becomes /etc/onceover/KEY.
# They are stored in a ConfigMap, so keep secrets out of them: --set-file 'files.mask\.mjs=mask.mjs'
files: {}

# What a stop may take, seconds; the pod's grace period is 30 seconds longer.
shutdownTimeoutSeconds: 30

# Environment from secrets, for ${env:NAME} in the configuration: [{ secretRef: { name: kafka } }]
envFrom: []
# More variables: [{ name: OTEL_EXPORTER_OTLP_ENDPOINT, value: http://collector:4318 }]
env: []
# Secrets whose keys become files beside the configuration, such as the client files that onceover init refers to.
secretFiles: []
# Secrets mounted as files at /etc/onceover/secrets/NAME, for ${directory:/etc/onceover/secrets/NAME:FILE} or
# ${file:/etc/onceover/secrets/NAME/FILE:KEY}.
secretMounts: []
# Any other volumes, such as those of a CSI driver.
extraVolumes: []
extraVolumeMounts: []
# For a sidecar, set restartPolicy: Always.
initContainers: []

serviceAccount:
  create: false
  # Default: the objects' name if create is true, and otherwise the namespace's default account.
  name: ""
  # For MSK IAM on EKS: { eks.amazonaws.com/role-arn: ROLE }
  annotations: {}
  # onceover does not call the Kubernetes API, but an injected agent may need the token.
  automountToken: false

# On OpenShift, which assigns the ids, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

service:
  annotations: {}

# Limits who can reach the pods, whose HTTP routes have no authentication. The pods of the release's namespace always can.
networkPolicy:
  enabled: true
  # Who scrapes /metrics, as peers of a NetworkPolicy. The Prometheus operator and the Prometheus chart give their pods this label.
  scrapers:
    - namespaceSelector: {}
      podSelector:
        matchExpressions:
          - { key: app.kubernetes.io/name, operator: In, values: [prometheus, prometheus-agent] }
  # More peers, such as an ingress controller: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: ingress } } }]
  from: []

# A suspended CronJob, from which deploy/kubernetes/job.sh creates a Job for each command.
commandJob:
  enabled: true
  # Added to podAnnotations, for example to turn off an injected sidecar that would keep the Job from finishing.
  podAnnotations: {}

resources:
  requests: { cpu: 500m, memory: 512Mi }
  limits: { memory: 1Gi }

# The probes' timings. A process has five minutes to start, because it may first request MirrorMaker's offsets from a cluster that is down.
startupProbe: { periodSeconds: 2, failureThreshold: 150 }
livenessProbe: { periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6 }
readinessProbe: { periodSeconds: 5, timeoutSeconds: 5 }

# Pods by lag: needs an adapter that serves the metric as an external one (deploy/README.md has its rule).
autoscaling:
  enabled: false
  minReplicas: 2
  maxReplicas: 8
  metric: onceover_scaling_lag_seconds
  # Pods are added while the oldest waiting record is older than this.
  lagSeconds: 30

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# A PodMonitor of the Prometheus operator.
podMonitor:
  enabled: false
  interval: 30s
  labels: {}

# The rules of deploy/prometheus/rules.yaml, for the Prometheus operator. They cover every flow that a Prometheus scrapes, so enable
# them in only one of its releases.
prometheusRule:
  enabled: false
  # The labels that the Prometheus selects rules by, such as { release: kube-prometheus-stack }.
  labels: {}

# Prometheus without the operator finds the pods by these.
podAnnotations:
  prometheus.io/scrape: "true"
  prometheus.io/port: "8080"
  prometheus.io/path: /metrics
podLabels: {}
nodeSelector: {}
tolerations: []
# The pods prefer different nodes, unless you set affinity.podAntiAffinity or topologySpreadConstraints.
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""
hostAliases: []
dnsConfig: {}
