# Values with everything switched on, for checking the chart.
config:
  clusters:
    east:
      bootstrap.servers: "east-kafka:9092"
      security.protocol: SASL_SSL
      sasl.mechanism: SCRAM-SHA-512
      sasl.jaas.config: "${file:/etc/onceover/secrets/east/client.properties:sasl.jaas.config}"
    west:
      bootstrap.servers: "west-kafka:9092"
      security.protocol: SASL_SSL
      sasl.mechanism: SCRAM-SHA-512
      sasl.username: mirror
      sasl.password: "${directory:/etc/onceover/secrets/mirror.west.example.org:password}"
  flows:
    - name: east-to-west
      source: east
      target: west
      topics: ["orders", "payments.*"]
      transforms: [keep]
      transforms.keep.type: module
      transforms.keep.path: ./keep.mjs
files:
  keep.mjs: |
    // Helm must leave {{ this }} alone.
    export const transform = (record) => record
secretFiles: [clients]
secretMounts: [east, mirror.west.example.org]
fullnameOverride: standby
commonLabels: { team: data }
serviceAccount:
  create: true
  annotations: { eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/mirror" }
service: { annotations: { example.org/owner: data } }
extraVolumes:
  - name: vault
    csi: { driver: secrets-store.csi.k8s.io, readOnly: true, volumeAttributes: { secretProviderClass: kafka } }
extraVolumeMounts: [{ name: vault, mountPath: /vault, readOnly: true }]
initContainers:
  - name: prepare
    image: onceover
    args: [--version]
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app.kubernetes.io/name: onceover } } }
hostAliases: [{ ip: 192.0.2.1, hostnames: [east-kafka] }]
dnsConfig: { options: [{ name: ndots, value: "2" }] }
commandJob: { podAnnotations: { sidecar.istio.io/inject: "false" } }
envFrom: [{ secretRef: { name: kafka } }]
env: [{ name: OTEL_EXPORTER_OTLP_ENDPOINT, value: "http://collector:4318" }]
autoscaling: { enabled: true }
podMonitor: { enabled: true }
prometheusRule: { enabled: true, labels: { release: monitoring } }
instanceIdPrefix: dublin
livenessProbe: { initialDelaySeconds: 3, failureThreshold: 12 }
priorityClassName: high
networkPolicy: { from: [{ ipBlock: { cidr: 192.0.2.0/24 } }] }
