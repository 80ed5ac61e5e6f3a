{{- /* What values.schema.json cannot check, or would reject without a name and a remedy. */ -}}
{{- define "onceover.checkValues" -}}
{{- /* --reuse-values leaves out the defaults that are new in this chart, such as the probes' timings. */ -}}
{{- if not (and .Values.serviceAccount .Values.prometheusRule .Values.networkPolicy .Values.autoscaling.lagSeconds) }}
{{- fail "the values lack this chart's defaults; upgrade with --reset-then-reuse-values instead of --reuse-values" }}
{{- end }}
{{- if hasKey .Values.autoscaling "lagPerPod" }}
{{- fail "autoscaling.lagPerPod is set, but this chart scales by autoscaling.lagSeconds; remove it, and give the Prometheus adapter the rule in deploy/README.md" }}
{{- end }}
{{- if .Values.configFile }}
{{- include "onceover.checkConfigFile" . }}
{{- else }}
{{- include "onceover.checkConfig" (dict "root" . "at" "config." "config" (.Values.config | default dict)) }}
{{- end }}
{{- include "onceover.checkFiles" . }}
{{- include "onceover.checkInstanceId" . }}
{{- end }}

{{- define "onceover.checkConfigFile" -}}
{{- range $key, $value := .Values.config }}
{{- if $value }}
{{- fail (printf "config.%s is set, but configFile replaces all of config; move the setting into the file" $key) }}
{{- end }}
{{- end }}
{{- $given := fromYaml .Values.configFile }}
{{- if $given.Error }}
{{- $advice := "Pass the file with --set-file, and convert a MirrorMaker file with onceover import-mm2 first" }}
{{- fail (printf "configFile is not a YAML map (%s). %s" $given.Error $advice) }}
{{- end }}
{{- include "onceover.checkConfig" (dict "root" . "at" "configFile: " "config" $given) }}
{{- $whole := include "onceover.configFile" . | fromYaml }}
{{- range $key, $_ := include "onceover.ownSettings" . | fromYaml }}
{{- if not (hasKey $whole $key) }}
{{- fail (printf "configFile: the chart cannot append %s; write one YAML document whose top-level keys start their lines" $key) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "onceover.checkConfig" -}}
{{- range $key := list "clusters" "flows" }}
{{- if not (get $.config $key) }}
{{- fail (printf "%s%s is missing or empty; pass your configuration with --set-file configFile=onceover.yaml" $.at $key) }}
{{- end }}
{{- end }}
{{- $own := include "onceover.ownSettings" .root | fromYaml }}
{{- $remedies := dict
  "instance.id" "each pod needs its own id; remove it, and set instanceIdPrefix if you need other ids"
  "http" "the probes and the Service need [::]:8080; remove it"
  "shutdown.timeout.ms" "the pods' grace period must follow it; remove it, and set shutdownTimeoutSeconds" }}
{{- range $key, $remedy := $remedies }}
{{- if and (hasKey $.config $key) (not (deepEqual (get $.config $key) (get $own $key))) }}
{{- fail (printf "%s%s is set, but %s" $.at $key $remedy) }}
{{- end }}
{{- end }}
{{- range $index, $flow := ternary .config.flows list (kindIs "slice" .config.flows) }}
{{- if and (kindIs "map" $flow) (hasKey $flow "shutdown.timeout.ms") }}
{{- fail (printf "%sflows[%d].shutdown.timeout.ms is set, but %s" $.at $index (get $remedies "shutdown.timeout.ms")) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "onceover.checkFiles" -}}
{{- with and .Values.secretFiles (include "onceover.nestedFile" .) }}
{{- fail (printf "extraVolumeMounts has the file %s, but secretFiles needs all of /etc/onceover; mount that file in another folder" .) }}
{{- end }}
{{- range $name, $_ := .Values.files }}
{{- if has $name (list "onceover.yaml" "secrets") }}
{{- fail (printf "files has the key %q, but the chart uses /etc/onceover/%s itself; choose another name" $name $name) }}
{{- else if not (regexMatch "^[-_a-zA-Z0-9][-._a-zA-Z0-9]*$" $name) }}
{{- fail (printf "files has the key %q; use only letters, digits, hyphens, underscores and dots, and no dot at the start" $name) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Kubernetes appends a number to the name of a StatefulSet's pod, and two hashes to that of a Deployment's. */ -}}
{{- define "onceover.checkInstanceId" -}}
{{- $suffix := ternary "-99" "-0123456789-01234" (eq .Values.workload "StatefulSet") }}
{{- $pod := print (include "onceover.name" .) $suffix | trunc 63 }}
{{- $id := printf "%s%s.%s" (include "onceover.instanceIdPrefix" .) .Release.Namespace $pod }}
{{- if gt (len $id) 100 }}
{{- fail (printf "an instance id such as %s has more than 100 characters; shorten instanceIdPrefix or fullnameOverride" $id) }}
{{- end }}
{{- end }}
