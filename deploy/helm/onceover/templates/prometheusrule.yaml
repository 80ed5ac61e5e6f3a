{{- if .Values.prometheusRule.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "onceover.name" . }}
  labels: {{- merge dict (.Values.prometheusRule.labels | default dict) (include "onceover.labels" . | fromYaml) | toYaml | nindent 4 }}
spec: {{- .Files.Get "files/rules.yaml" | nindent 2 }}
{{- end }}
