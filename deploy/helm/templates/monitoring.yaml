{{- if (.Values.podMonitor).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name | quote }}
  labels:
    {{- include "kvd.selector" . | nindent 4 }}
    {{- range $name, $value := .Values.podMonitor.labels }}
    {{ $name }}: {{ $value | quote }}
    {{- end }}
spec:
  jobLabel: job
  selector:
    matchLabels: {{- include "kvd.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: pages
      relabelings:  # unlike its IP address, a pod's name survives a restart
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}
{{- if (.Values.prometheusRule).enabled }}
---
{{- /* A copy of deploy/prometheus/alerts.yml, because a chart can read only its own files. */}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name | quote }}
  labels:
    {{- include "kvd.selector" . | nindent 4 }}
    {{- range $name, $value := .Values.prometheusRule.labels }}
    {{ $name }}: {{ $value | quote }}
    {{- end }}
spec: {{- .Files.Get "files/alerts.yml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
