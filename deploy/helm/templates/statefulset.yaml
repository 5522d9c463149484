{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" .Release.Name) }}
  {{- fail "a release name needs a letter, then at most 51 letters, digits or hyphens" }}
{{- end }}
{{- if not (regexMatch "^[0-9]+$" (toString .Values.replicas)) }}
  {{- fail "replicas must be a number" }}
{{- end }}
{{- $options := dict
      "join-addresses" (include "kvd.addresses" .)
      "join-secret-file" "/join/secret"
      "backup-dir" "/backups" }}
{{- range $name, $value := .Values.options }}
  {{- if hasKey $options $name }}
    {{- fail (printf "options.%s is set by the chart; remove it from your values" $name) }}
  {{- end }}
  {{- if not (kindIs "invalid" $value) }}
    {{- $_ := set $options $name (include "kvd.value" $value) }}
  {{- end }}
{{- end }}
{{- $_ := set $options "cert-hosts" (include "kvd.certHosts" .) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "kvd.selector" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-members
  replicas: {{ int .Values.replicas }}
  podManagementPolicy: Parallel  # no member is ready until there is a quorum
  updateStrategy:
    type: OnDelete  # with Parallel, a rolling update can stop a pod while another is down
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
        prometheus.io/scrape: "true"
        prometheus.io/port: "2381"
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      enableServiceLinks: false  # kvd would read variables such as KVD_PORT as options
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 379
        runAsGroup: 379
        fsGroup: 379
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          {{- $labels := include "kvd.selector" . | fromYaml }}
          {{- $term := dict "topologyKey" .Values.topologyKey
                            "labelSelector" (dict "matchLabels" $labels) }}
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $term }}
          {{- else if eq .Values.antiAffinity "preferred" }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{ toJson $term }}
          {{- else }}
            {{- fail "antiAffinity must be preferred or required" }}
          {{- end }}
      containers:
        - name: kvd
          image: {{ .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          args: [supervise]
          env:  # with $ escaped, which Kubernetes would expand in a command such as backup-sync
            - name: KVCTL_CONTEXTS_FILE  # makes kvctl the administrator
              value: /var/lib/kvd/member/contexts.json
            {{- range $name, $value := $options }}
            - name: KVD_{{ $name | upper | replace "-" "_" }}
              value: {{ $value | replace "$" "$$" | quote }}
            {{- end }}
          ports:
            - {name: clients, containerPort: 2379}
            - {name: peers, containerPort: 2380}
            - {name: pages, containerPort: 2381}
          livenessProbe:  # also passes while the pod waits, recovers or loads its database
            httpGet: {path: /livez, port: pages}
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:  # equal claims fill together, and full members still serve reads
            httpGet: {path: "/readyz?exclude=disk", port: pages}
            periodSeconds: 5
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kvd}
            - {name: backups, mountPath: /backups}
            - {name: join, mountPath: /join, readOnly: true}  # a subPath would not be updated
            - {name: tmp, mountPath: /tmp}
            - {name: scratch, mountPath: /var/tmp}
      volumes:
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
  volumeClaimTemplates:
    # Named as in deploy/kubernetes/kvd.yaml. A release that takes its place therefore finds its
    # data and waits, instead of offering to create a cluster.
    - metadata: {name: data}
      spec: {{- include "kvd.claim" .Values.storage | nindent 8 }}
    {{- if not .Values.backups.existingClaim }}
    - metadata: {name: backups}
      spec: {{- include "kvd.claim" .Values.backups | nindent 8 }}
    {{- end }}
