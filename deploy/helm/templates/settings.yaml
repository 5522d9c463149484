# Outside the pod template, so that a change restarts nothing. The supervisors reread it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-supervisor
  labels: {{- include "kvd.selector" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep  # running pods still need it after a rollback to chart 0.1.0
data:
  addresses: {{ include "kvd.addresses" . | quote }}
  auto-init: {{ .Values.autoInit | default false | quote }}
