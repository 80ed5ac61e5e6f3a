{{- /* What the service's pods and the commands' pods share, so that a command has the same file, logins and modules. */ -}}

{{- define "onceover.pod" -}}
{{- with include "onceover.serviceAccount" . -}}
serviceAccountName: {{ quote . }}
{{ end -}}
automountServiceAccountToken: {{ .Values.serviceAccount.automountToken }}
enableServiceLinks: false
# Longer than shutdown.timeout.ms and what connections take to close (20 s).
terminationGracePeriodSeconds: {{ add 30 .Values.shutdownTimeoutSeconds }}
{{- with .Values.podSecurityContext }}
securityContext: {{- toYaml . | nindent 2 }}
{{- end }}
{{- range $key := list "imagePullSecrets" "initContainers" "priorityClassName" "nodeSelector" "tolerations" "hostAliases" "dnsConfig" }}
{{- with get $.Values $key }}
{{ dict $key . | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{- define "onceover.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ with .Values.image.digest }}@{{ . }}{{ end }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
# Commands can name the file as the manual does: onceover.yaml.
workingDir: /etc/onceover
{{- with .Values.securityContext }}
securityContext: {{- toYaml . | nindent 2 }}
{{- end }}
env:
  - name: POD_NAME
    valueFrom: { fieldRef: { fieldPath: metadata.name } }
  - name: POD_NAMESPACE
    valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
  # Part of the transactional ids: its own for each pod, also of another namespace that runs the same flows.
  - name: INSTANCE_ID
    value: "{{ include "onceover.instanceIdPrefix" . }}$(POD_NAMESPACE).$(POD_NAME)"
  {{- with .Values.env }}{{ toYaml . | nindent 2 }}{{ end }}
{{- with .Values.envFrom }}
envFrom: {{- toYaml . | nindent 2 }}
{{- end }}
resources: {{- toYaml .Values.resources | nindent 2 }}
{{- end }}

{{- /* The path of a single file that the user mounts beside the configuration, if there is one. */ -}}
{{- define "onceover.nestedFile" -}}
{{- $path := "" }}
{{- range .Values.extraVolumeMounts }}
{{- if and (or .subPath .subPathExpr) (hasPrefix "/etc/onceover/" .mountPath) }}{{ $path = .mountPath }}{{ end }}
{{- end }}
{{- $path }}
{{- end }}

{{- /* Kubernetes updates the files of a mounted folder, but not those with subPath. It cannot mount a file into such a folder. */ -}}
{{- define "onceover.volumeMounts" -}}
{{- if include "onceover.nestedFile" . -}}
- { name: config, mountPath: /etc/onceover/onceover.yaml, subPath: onceover.yaml, readOnly: true }
{{- range $name, $_ := .Values.files }}
- { name: config, mountPath: "/etc/onceover/{{ $name }}", subPath: "{{ $name }}", readOnly: true }
{{- end }}
{{- else -}}
- { name: config, mountPath: /etc/onceover, readOnly: true }
{{- end }}
- { name: tmp, mountPath: /tmp }
{{- range $index, $secret := .Values.secretMounts }}
- { name: secret-{{ $index }}, mountPath: "/etc/onceover/secrets/{{ $secret }}", readOnly: true }
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- /* Volumes of Secrets are numbered, because a Secret's name may be longer than a volume's, and may contain dots. */ -}}
{{- define "onceover.volumes" -}}
- name: config
  projected:
    {{- if .Values.secretFiles }}
    defaultMode: 288
    {{- end }}
    sources:
      {{- range .Values.secretFiles }}
      - secret: { name: {{ quote . }} }
      {{- end }}
      - configMap: { name: {{ include "onceover.name" . }} }
- name: tmp
  emptyDir: { sizeLimit: 16Mi }
{{- range $index, $secret := .Values.secretMounts }}
- name: secret-{{ $index }}
  secret: { secretName: "{{ $secret }}", defaultMode: 288 }
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}
