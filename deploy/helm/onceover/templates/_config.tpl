{{- /* The contents of the ConfigMap. */ -}}
{{- define "onceover.files" -}}
{{- if .Values.configFile -}}
onceover.yaml: {{ include "onceover.configFile" . | toJson }}
{{- else -}}
onceover.yaml: |
  {{- merge dict .Values.config (include "onceover.ownSettings" . | fromYaml) | toYaml | nindent 2 }}
{{- end }}
{{- range $name, $content := .Values.files }}
{{ quote $name }}: {{ toJson $content }}
{{- end }}
{{- end }}

{{- /* The user's configuration may repeat these settings, but change only log. */ -}}
{{- define "onceover.ownSettings" -}}
instance.id: ${env:INSTANCE_ID}
http: { listen: "[::]:8080" }
log: { format: json }
shutdown.timeout.ms: {{ mul 1000 .Values.shutdownTimeoutSeconds }}
{{- end }}

{{- /* The user's text stays as it is, so that its keys keep their order and its lines their numbers. */ -}}
{{- define "onceover.configFile" -}}
{{- $given := fromYaml .Values.configFile }}
{{- .Values.configFile }}
# Added by the chart.
{{- range $key, $value := include "onceover.ownSettings" . | fromYaml }}
{{- if not (hasKey $given $key) }}
{{ dict $key $value | toYaml }}
{{- end }}
{{- end }}
{{ end }}
