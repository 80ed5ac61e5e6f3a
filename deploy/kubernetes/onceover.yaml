# onceover on Kubernetes without Helm: kubectl -n kafka apply -f deploy/kubernetes/onceover.yaml
#
# Made from the chart (deploy/helm/onceover) by npm run deploy:manifests. Change the image, the namespace that the HPA's
# selector names, and the configuration. Without an adapter for the lag (deploy/README.md), leave out the
# HorizontalPodAutoscaler and set spec.replicas.
#
# Keep the objects in this one list. The pods have the configuration (&config) as an annotation, so applying a change replaces them.
# Keep secrets out of the configuration, because everyone who may read a pod can read that annotation.
apiVersion: v1
kind: List
items:
- # The HTTP routes have no authentication. The kubelet's probes and kubectl port-forward need no rule.
  apiVersion: networking.k8s.io/v1
  kind: NetworkPolicy
  metadata:
    name: onceover
    labels:
      app.kubernetes.io/name: onceover
      app.kubernetes.io/instance: onceover
      app.kubernetes.io/version: "0.13.0"
  spec:
    podSelector:
      matchLabels:
        app.kubernetes.io/name: onceover
        app.kubernetes.io/instance: onceover
    policyTypes: [Ingress]
    ingress:
      - from:
          # The pods of this namespace, such as the Jobs of commands.
          - podSelector: {}
          - namespaceSelector: {}
            podSelector:
              matchExpressions:
              - key: app.kubernetes.io/name
                operator: In
                values:
                - prometheus
                - prometheus-agent

- apiVersion: policy/v1
  kind: PodDisruptionBudget
  metadata:
    name: onceover
    labels:
      app.kubernetes.io/name: onceover
      app.kubernetes.io/instance: onceover
      app.kubernetes.io/version: "0.13.0"
  spec:
    maxUnavailable: 1
    # A pod that is not ready mirrors nothing: a drain of its node need not wait for it.
    unhealthyPodEvictionPolicy: AlwaysAllow
    selector:
      matchLabels:
        app.kubernetes.io/name: onceover
        app.kubernetes.io/instance: onceover

- apiVersion: v1
  kind: ConfigMap
  metadata:
    name: onceover
    labels:
      app.kubernetes.io/name: onceover
      app.kubernetes.io/instance: onceover
      app.kubernetes.io/version: "0.13.0"
  data:
    onceover.yaml: &config |
      clusters:
        east:
          bootstrap.servers: east-kafka-bootstrap:9092
        west:
          bootstrap.servers: west-kafka-bootstrap:9092
      flows:
      - source: east
        target: west
        topics:
        - orders
        - payments.*
      http:
        listen: '[::]:8080'
      instance.id: ${env:INSTANCE_ID}
      log:
        format: json
      shutdown.timeout.ms: 30000

- # For the page and /status; no traffic of Kafka goes through it. Headless where the pods have names of their own.
  apiVersion: v1
  kind: Service
  metadata:
    name: onceover
    labels:
      app.kubernetes.io/name: onceover
      app.kubernetes.io/instance: onceover
      app.kubernetes.io/version: "0.13.0"
  spec:
    clusterIP: None
    # The page says why a pod is not ready: it must be reachable then too.
    publishNotReadyAddresses: true
    selector:
      app.kubernetes.io/name: onceover
      app.kubernetes.io/instance: onceover
    ports:
      - { name: http, port: 8080, targetPort: http }

- apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata:
    name: onceover
    labels:
      app.kubernetes.io/name: onceover
      app.kubernetes.io/instance: onceover
      app.kubernetes.io/version: "0.13.0"
  spec:
    scaleTargetRef: { apiVersion: apps/v1, kind: StatefulSet, name: onceover }
    minReplicas: 2
    maxReplicas: 8
    metrics:
      # External, not of the pods: each pod reports the lag of the whole group.
      - type: External
        external:
          metric:
            name: onceover_scaling_lag_seconds
            selector:
              matchLabels: { namespace: kafka }
          target: { type: Value, value: "30" }
    behavior:
      scaleUp:
        # Longer than the two minutes that the metric takes to leave out a stalled topic.
        stabilizationWindowSeconds: 180
        # The lag falls only once the new pods have joined and worked through it.
        policies: [{ type: Percent, value: 100, periodSeconds: 120 }]
      scaleDown:
        stabilizationWindowSeconds: 600
        policies: [{ type: Pods, value: 1, periodSeconds: 120 }]

- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: onceover
    labels:
      app.kubernetes.io/name: onceover
      app.kubernetes.io/instance: onceover
      app.kubernetes.io/version: "0.13.0"
  spec:
    serviceName: onceover
    # A pod that is not ready (its target is down, say) must not keep the others from starting.
    podManagementPolicy: Parallel
    selector:
      matchLabels:
        app.kubernetes.io/name: onceover
        app.kubernetes.io/instance: onceover
    template:
      metadata:
        labels:
          app.kubernetes.io/name: onceover
          app.kubernetes.io/instance: onceover
          app.kubernetes.io/version: "0.13.0"
        annotations:
          onceover/config: *config
          prometheus.io/path: /metrics
          prometheus.io/port: "8080"
          prometheus.io/scrape: "true"
      spec:
        automountServiceAccountToken: false
        enableServiceLinks: false
        # Longer than shutdown.timeout.ms and what connections take to close (20 s).
        terminationGracePeriodSeconds: 60
        securityContext:
          fsGroup: 1000
          runAsGroup: 1000
          runAsNonRoot: true
          runAsUser: 1000
          seccompProfile:
            type: RuntimeDefault
        affinity:
          podAntiAffinity:
            preferredDuringSchedulingIgnoredDuringExecution:
            - podAffinityTerm:
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/instance: onceover
                    app.kubernetes.io/name: onceover
                topologyKey: kubernetes.io/hostname
              weight: 100
        containers:
          - name: onceover
            args: ["run", "/etc/onceover/onceover.yaml", "--wait-for-clusters"]
            ports:
              - { name: http, containerPort: 8080 }
            startupProbe:
              httpGet: { path: /health/live, port: http }
              failureThreshold: 150
              periodSeconds: 2
            livenessProbe:
              httpGet: { path: /health/live, port: http }
              failureThreshold: 6
              periodSeconds: 10
              timeoutSeconds: 5
            readinessProbe:
              httpGet: { path: /health/ready, port: http }
              periodSeconds: 5
              timeoutSeconds: 5
            image: "registry.example.org/onceover:0.13.0"
            imagePullPolicy: IfNotPresent
            # Commands can name the file as the manual does: onceover.yaml.
            workingDir: /etc/onceover
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop:
                - ALL
              readOnlyRootFilesystem: true
            env:
              - name: POD_NAME
                valueFrom: { fieldRef: { fieldPath: metadata.name } }
              - name: POD_NAMESPACE
                valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
              # Part of the transactional ids: its own for each pod, also of another namespace that runs the same flows.
              - name: INSTANCE_ID
                value: "$(POD_NAMESPACE).$(POD_NAME)"
            resources:
              limits:
                memory: 1Gi
              requests:
                cpu: 500m
                memory: 512Mi
            volumeMounts:
              - { name: config, mountPath: /etc/onceover, readOnly: true }
              - { name: tmp, mountPath: /tmp }
        volumes:
          - name: config
            projected:
              sources:
                - configMap: { name: onceover }
          - name: tmp
            emptyDir: { sizeLimit: 16Mi }

- # Never runs by itself. deploy/kubernetes/job.sh creates a Job from it for each command.
  apiVersion: batch/v1
  kind: CronJob
  metadata:
    name: onceover
    labels:
      app.kubernetes.io/name: onceover
      app.kubernetes.io/instance: onceover
      app.kubernetes.io/version: "0.13.0"
  spec:
    suspend: true
    schedule: "@yearly"
    # The Jobs' logs are the record of a failover.
    successfulJobsHistoryLimit: 20
    failedJobsHistoryLimit: 20
    jobTemplate:
      spec:
        # The operator decides whether to repeat a command.
        backoffLimit: 0
        template:
          metadata:
            # The other name keeps these pods out of the Service, the disruption budget and the PodMonitor.
            labels:
              app.kubernetes.io/instance: onceover
              app.kubernetes.io/name: onceover-command
              app.kubernetes.io/version: 0.13.0
          spec:
            restartPolicy: Never
            automountServiceAccountToken: false
            enableServiceLinks: false
            # Longer than shutdown.timeout.ms and what connections take to close (20 s).
            terminationGracePeriodSeconds: 60
            securityContext:
              fsGroup: 1000
              runAsGroup: 1000
              runAsNonRoot: true
              runAsUser: 1000
              seccompProfile:
                type: RuntimeDefault
            containers:
              - name: onceover
                args: ["check", "onceover.yaml"]
                image: "registry.example.org/onceover:0.13.0"
                imagePullPolicy: IfNotPresent
                # Commands can name the file as the manual does: onceover.yaml.
                workingDir: /etc/onceover
                securityContext:
                  allowPrivilegeEscalation: false
                  capabilities:
                    drop:
                    - ALL
                  readOnlyRootFilesystem: true
                env:
                  - name: POD_NAME
                    valueFrom: { fieldRef: { fieldPath: metadata.name } }
                  - name: POD_NAMESPACE
                    valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
                  # Part of the transactional ids: its own for each pod, also of another namespace that runs the same flows.
                  - name: INSTANCE_ID
                    value: "$(POD_NAMESPACE).$(POD_NAME)"
                resources:
                  limits:
                    memory: 1Gi
                  requests:
                    cpu: 500m
                    memory: 512Mi
                volumeMounts:
                  - { name: config, mountPath: /etc/onceover, readOnly: true }
                  - { name: tmp, mountPath: /tmp }
                  - { name: input, mountPath: /input, readOnly: true }
            volumes:
              - name: config
                projected:
                  sources:
                    - configMap: { name: onceover }
              - name: tmp
                emptyDir: { sizeLimit: 16Mi }
              # job.sh puts the file of --from-file into this annotation.
              - name: input
                downwardAPI:
                  items: [{ path: checkpoint, fieldRef: { fieldPath: "metadata.annotations['onceover-checkpoint']" } }]
