{{- include "onceover.checkValues" . }}
{{- $name := include "onceover.name" . -}}
apiVersion: apps/v1
kind: {{ .Values.workload }}
metadata:
  name: {{ $name }}
  labels: {{- include "onceover.labels" . | nindent 4 }}
spec:
  {{- if not .Values.autoscaling.enabled }}
  replicas: {{ .Values.replicas }}
  {{- end }}
  {{- if eq .Values.workload "StatefulSet" }}
  serviceName: {{ $name }}
  # A pod that is not ready (its target is down, say) must not keep the others from starting.
  podManagementPolicy: Parallel
  {{- end }}
  selector:
    matchLabels: {{- include "onceover.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "onceover.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        checksum/config: {{ include "onceover.files" . | sha256sum }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "onceover.pod" . | nindent 6 }}
      {{- with include "onceover.affinity" . }}
      affinity: {{- . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: onceover
          args: ["run", "/etc/onceover/onceover.yaml", "--wait-for-clusters"]
          ports:
            - { name: http, containerPort: 8080 }
          startupProbe:
            httpGet: { path: /health/live, port: http }
            {{- with .Values.startupProbe }}{{ toYaml . | nindent 12 }}{{ end }}
          livenessProbe:
            httpGet: { path: /health/live, port: http }
            {{- with .Values.livenessProbe }}{{ toYaml . | nindent 12 }}{{ end }}
          readinessProbe:
            httpGet: { path: /health/ready, port: http }
            {{- if and (contains "transforms" (include "onceover.files" .)) (not (hasKey (.Values.readinessProbe | default dict) "initialDelaySeconds")) }}
            # A new pod must have tried its transforms before a rolling update replaces the next one.
            initialDelaySeconds: 45
            {{- end }}
            {{- with .Values.readinessProbe }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- include "onceover.container" . | nindent 10 }}
          volumeMounts: {{- include "onceover.volumeMounts" . | nindent 12 }}
      volumes: {{- include "onceover.volumes" . | nindent 8 }}
