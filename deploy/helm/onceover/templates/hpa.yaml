{{- if .Values.autoscaling.enabled }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ include "onceover.name" . }}
  labels: {{- include "onceover.labels" . | nindent 4 }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: {{ .Values.workload }}, name: {{ include "onceover.name" . }} }
  minReplicas: {{ .Values.autoscaling.minReplicas }}
  maxReplicas: {{ .Values.autoscaling.maxReplicas }}
  metrics:
    # External, not of the pods: each pod reports the lag of the whole group.
    - type: External
      external:
        metric:
          name: {{ .Values.autoscaling.metric }}
          selector:
            matchLabels: { namespace: {{ .Release.Namespace }} }
        target: { type: Value, value: {{ .Values.autoscaling.lagSeconds | int | quote }} }
  behavior:
    scaleUp:
      # Longer than the two minutes that the metric takes to leave out a stalled topic.
      stabilizationWindowSeconds: 180
      # The lag falls only once the new pods have joined and worked through it.
      policies: [{ type: Percent, value: 100, periodSeconds: 120 }]
    scaleDown:
      stabilizationWindowSeconds: 600
      policies: [{ type: Pods, value: 1, periodSeconds: 120 }]
{{- end }}
