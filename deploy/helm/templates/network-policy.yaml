{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "kvd.selector" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "kvd.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2379}, {port: 2380}, {port: 2381}, {port: 2382}]
      from:
        - podSelector:
            matchLabels: {{- include "kvd.selector" . | nindent 14 }}
    - ports: [{port: 2381}]
      from:
        - podSelector:
            matchLabels: {{- include "kvd.checkSelector" . | nindent 14 }}
    - ports: [{port: 2379}]
      {{- with .Values.networkPolicy.clients }}
      from: {{ toJson . }}
      {{- end }}
    - ports: [{port: 2381}]
      {{- with .Values.networkPolicy.monitoring }}
      from: {{ toJson . }}
      {{- end }}
{{- end }}
