{{- if .Values.networkPolicy.enabled }}
# The HTTP routes have no authentication. The kubelet's probes and kubectl port-forward need no rule.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "onceover.name" . }}
  labels: {{- include "onceover.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "onceover.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        # The pods of this namespace, such as the Jobs of commands.
        - podSelector: {}
        {{- with concat (.Values.networkPolicy.scrapers | default list) (.Values.networkPolicy.from | default list) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
