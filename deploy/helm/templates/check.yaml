{{- /* An upgrade that omits the earlier values resets updateStrategy together with replicas. */}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- if or (include "kvd.rolls" .)
          (and (eq (dig "spec" "updateStrategy" "type" "" $live) "RollingUpdate")
               (lt (int .Values.replicas) (int (dig "spec" "replicas" 0 $live)))) }}
# Runs the new image, so a missing one also fails before any member stops.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-check
  labels: {{- include "kvd.checkSelector" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade{{ if include "kvd.rolls" . }},pre-rollback{{ end }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 180
  ttlSecondsAfterFinished: 86400  # helm uninstall does not delete a hook
  template:
    metadata:
      labels:
        {{- include "kvd.checkSelector" . | nindent 8 }}
        {{- range $name, $value := omit (.Values.podLabels | default dict) "job" }}
        {{ $name }}: {{ $value | quote }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:  # such as one that keeps out a service mesh
        {{- range $name, $value := . }}
        {{ $name | quote }}: {{ include "kvd.value" $value | quote }}
        {{- end }}
      {{- end }}
    spec:
      restartPolicy: Never
      enableServiceLinks: true
      {{- include "kvd.pod" . | nindent 6 }}
      {{- with (.Values.affinity).nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      containers:
        - name: check
          {{- include "kvd.container" . | nindent 10 }}
          command:
            - bash
            - -c
            - | {{- .Files.Get "files/check" | replace "$" "$$" | trim | nindent 14 }}
            - check
          args:
            - {{ .Release.Name | upper | replace "-" "_" }}_SERVICE_HOST
            - "35"  # seconds; DNS can have a replaced pod's address for 30
            {{- range include "kvd.addresses" . | splitList "," | compact }}
            - {{ . }}:2381
            {{- end }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {cpu: 500m, memory: 64Mi}
          volumeMounts: [{name: tmp, mountPath: /tmp}]  # for the shell's here-strings
      volumes: [{name: tmp, emptyDir: {}}]
{{- end }}
