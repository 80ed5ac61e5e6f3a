# onceover on Kubernetes without Helm: kubectl -n kafka apply -f deploy/kubernetes/onceover.yaml
#
# Made from the chart (deploy/helm/onceover) by npm run deploy:manifests. Change the image, the namespace that the HPA's
# selector names, and the configuration. Without an adapter for the lag (deploy/README.md), leave out the
# HorizontalPodAutoscaler and set spec.replicas.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: onceover
  labels:
    app.kubernetes.io/name: onceover
    app.kubernetes.io/instance: onceover
    app.kubernetes.io/version: "0.4.0"
spec:
  maxUnavailable: 1
  # A pod that is not ready mirrors nothing: a drain of its node need not wait for it.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: onceover
      app.kubernetes.io/instance: onceover
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: onceover
  labels:
    app.kubernetes.io/name: onceover
    app.kubernetes.io/instance: onceover
    app.kubernetes.io/version: "0.4.0"
data:
  onceover.yaml: |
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
      listen: 0.0.0.0:8080
    instance.id: ${env:INSTANCE_ID}
    log:
      format: json
    shutdown.timeout.ms: 30000
---
# For the page and /status; no traffic of Kafka goes through it. Headless where the pods have names of their own.
apiVersion: v1
kind: Service
metadata:
  name: onceover
  labels:
    app.kubernetes.io/name: onceover
    app.kubernetes.io/instance: onceover
    app.kubernetes.io/version: "0.4.0"
spec:
  clusterIP: None
  # The page says why a pod is not ready: it must be reachable then too.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: onceover
    app.kubernetes.io/instance: onceover
  ports:
    - { name: http, port: 8080, targetPort: http }
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: onceover
  labels:
    app.kubernetes.io/name: onceover
    app.kubernetes.io/instance: onceover
    app.kubernetes.io/version: "0.4.0"
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: StatefulSet, name: onceover }
  minReplicas: 2
  maxReplicas: 8
  metrics:
    # External, not of the pods: each pod reports the lag of the whole group.
    - type: External
      external:
        metric:
          name: onceover_lag_records
          selector:
            matchLabels: { namespace: kafka }
        target: { type: AverageValue, averageValue: "100000" }
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 600
      policies: [{ type: Pods, value: 1, periodSeconds: 120 }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: onceover
  labels:
    app.kubernetes.io/name: onceover
    app.kubernetes.io/instance: onceover
    app.kubernetes.io/version: "0.4.0"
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
        app.kubernetes.io/version: "0.4.0"
      annotations:
        checksum/config: b19377ce92fd490c2d2fc386ce6007f21830cc0e46242c5b527d179f6dc180b0
        prometheus.io/path: /metrics
        prometheus.io/port: "8080"
        prometheus.io/scrape: "true"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Longer than shutdown.timeout.ms and what connections take to close (20 s).
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: onceover
          image: "registry.example.org/onceover:0.4.0"
          imagePullPolicy: IfNotPresent
          args: ["run", "/etc/onceover/onceover.yaml"]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # Part of the transactional ids: its own for each pod, also of another namespace that runs the same flows.
            - name: INSTANCE_ID
              value: "$(POD_NAMESPACE).$(POD_NAME)"
          ports:
            - { name: http, containerPort: 8080 }
          startupProbe:
            httpGet: { path: /health/live, port: http }
            periodSeconds: 2
            failureThreshold: 30
          livenessProbe:
            httpGet: { path: /health/live, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /health/ready, port: http }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 512Mi
          volumeMounts:
            - { name: config, mountPath: /etc/onceover/onceover.yaml, subPath: onceover.yaml, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: config
          configMap: { name: onceover }
        - name: tmp
          emptyDir: { sizeLimit: 16Mi }
