{{- define "onceover.name" -}}
{{- $chart := .Values.nameOverride | default .Chart.Name -}}
{{- $name := ternary .Release.Name (printf "%s-%s" .Release.Name $chart) (contains $chart .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 52 | trimSuffix "-" }}
{{- end }}

{{- /* Empty for the namespace's default account. */ -}}
{{- define "onceover.serviceAccount" -}}
{{- .Values.serviceAccount.name | default (ternary (include "onceover.name" .) "" .Values.serviceAccount.create) }}
{{- end }}

{{- define "onceover.selector" -}}
app.kubernetes.io/name: onceover
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "onceover.labels" -}}
{{ include "onceover.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "onceover.instanceIdPrefix" -}}
{{- with .Values.instanceIdPrefix }}{{ . }}.{{ end }}
{{- end }}

{{- /* Without a rule of the user's, the pods prefer different nodes. They still start if there is only one. */ -}}
{{- define "onceover.affinity" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- if not (or (hasKey $affinity "podAntiAffinity") .Values.topologySpreadConstraints) }}
{{- $selector := dict "matchLabels" (include "onceover.selector" . | fromYaml) }}
{{- $term := dict "weight" 100 "podAffinityTerm" (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector) }}
{{- $_ := set $affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list $term)) }}
{{- end }}
{{- with $affinity }}{{ toYaml . }}{{ end }}
{{- end }}
