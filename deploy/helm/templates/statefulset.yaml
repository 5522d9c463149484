{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" .Release.Name) }}
  {{- fail "a release name needs a letter, then at most 51 letters, digits or hyphens" }}
{{- end }}
{{- if not (regexMatch "^[0-9]+$" (toString .Values.replicas)) }}
  {{- fail "replicas must be a number" }}
{{- end }}
{{- $options := dict
      "join-addresses-file" "/settings/addresses"
      "auto-init-file" "/settings/auto-init"
      "join-secret-file" "/join/secret"
      "backup-dir" "/backups" }}
{{- range $name, $value := .Values.options }}
  {{- if or (hasKey $options $name) (has $name (list "join-addresses" "auto-init")) }}
    {{- fail (printf "options.%s is set by the chart; remove it from your values" $name) }}
  {{- end }}
  {{- if not (kindIs "invalid" $value) }}
    {{- $_ := set $options $name (include "kvd.value" $value) }}
  {{- end }}
{{- end }}
{{- $_ := set $options "cert-hosts" (include "kvd.certHosts" .) }}
{{- range .Values.extraEnv }}
  {{- $name := trimPrefix "KVD_" .name | lower | replace "_" "-" }}
  {{- if and (hasPrefix "KVD_" .name)
             (or (hasKey $options $name) (hasKey $options (print $name "-file"))) }}
    {{- fail (printf "extraEnv: %s is already set by the chart or by options" .name) }}
  {{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "kvd.selector" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-members
  replicas: {{ int .Values.replicas }}
  podManagementPolicy: Parallel  # no member is ready until there is a quorum
  {{- if include "kvd.rolls" . }}
  updateStrategy: {type: RollingUpdate}  # ignores the health of later pods; see check.yaml
  minReadySeconds: 10
  {{- else }}
  updateStrategy: {type: OnDelete}
  {{- end }}
  selector:
    matchLabels: {{- include "kvd.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "kvd.selector" . | nindent 8 }}
        {{- range $name, $value := .Values.podLabels }}
        {{ $name }}: {{ $value | quote }}
        {{- end }}
      annotations:
        {{- $annotations := dict "prometheus.io/scrape" "true" "prometheus.io/port" "2381"
                                 "kubectl.kubernetes.io/default-container" "kvd" }}
        {{- range $name, $value :=
              include "kvd.override" (list $annotations .Values.podAnnotations) | fromJson }}
        {{ $name | quote }}: {{ include "kvd.value" $value | quote }}
        {{- end }}
    spec:
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false  # kvd would read variables such as KVD_PORT as options
      {{- include "kvd.pod" . | nindent 6 }}
      {{- $affinity := include "kvd.antiAffinity" . | fromYaml }}
      affinity: {{ include "kvd.override" (list $affinity .Values.affinity) }}
      {{- with .Values.extraInitContainers }}
      initContainers: {{ toJson . }}
      {{- end }}
      containers:
        - name: kvd
          {{- include "kvd.container" . | nindent 10 }}
          args: [supervise]
          env:  # with $ escaped, which Kubernetes would expand in a command such as backup-sync
            - name: KVCTL_CONTEXTS_FILE  # makes kvctl the administrator
              value: /var/lib/kvd/member/contexts.json
            - name: KVD_JOIN_ADDRESSES  # for kvd 0.6.0, which does not read the file
              valueFrom:
                configMapKeyRef: {name: {{ .Release.Name }}-supervisor, key: addresses}
            {{- range $name, $value := $options }}
            - name: KVD_{{ $name | upper | replace "-" "_" }}
              value: {{ $value | replace "$" "$$" | quote }}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          lifecycle:  # the Service stops sending new connections first
            preStop: {exec: {command: [sleep, "5"]}}
          ports:
            - {name: clients, containerPort: 2379}
            - {name: peers, containerPort: 2380}
            - {name: pages, containerPort: 2381}
          livenessProbe:  # also passes while the pod waits, recovers or loads its database
            httpGet: {path: /livez, port: pages}
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:  # equal claims fill together, and full members still serve reads
            httpGet: {path: "/readyz?exclude=disk&include=disk_minority", port: pages}
            periodSeconds: 5
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kvd}
            - {name: backups, mountPath: /backups}
            - {name: join, mountPath: /join, readOnly: true}  # a subPath would not be updated
            - {name: tmp, mountPath: /tmp}
            - {name: scratch, mountPath: /var/tmp}
            - {name: settings, mountPath: /settings, readOnly: true}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        {{- range .Values.extraContainers }}
        - {{ toJson . }}
        {{- end }}
      volumes:
        - name: settings
          configMap: {name: {{ .Release.Name }}-supervisor}
        - name: join
          secret:
            secretName: {{ .Values.existingSecret | default (print .Release.Name "-join") | quote }}
            items: [{key: secret, path: secret}]
            defaultMode: 0440
        - name: tmp
          emptyDir: {medium: Memory, sizeLimit: 16Mi}  # counts toward the memory limit
        - name: scratch  # on disk, because kvctl recover keeps a whole database there
          emptyDir: {}
        {{- with .Values.backups.existingClaim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ . | quote }}}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    # Named as in deploy/kubernetes/kvd.yaml. A release that takes its place therefore finds its
    # data and waits, instead of offering to create a cluster.
    - metadata: {name: data}
      spec: {{- include "kvd.claim" .Values.storage | nindent 8 }}
    {{- if not .Values.backups.existingClaim }}
    - metadata: {name: backups}
      spec: {{- include "kvd.claim" .Values.backups | nindent 8 }}
    {{- end }}
