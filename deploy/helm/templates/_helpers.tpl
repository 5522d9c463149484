{{/* helm upgrade --reuse-values ignores this chart's values.yaml. Every value that chart 0.1.0
lacks may therefore be absent, and has its default in the templates. */}}

{{- define "kvd.selector" -}}
app.kubernetes.io/name: kvd
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* With the namespace, because the join protocol tells deployments apart by their addresses. */}}
{{- define "kvd.addresses" -}}
{{- range $i := until (int .Values.replicas) -}}
{{ if $i }},{{ end }}{{ $.Release.Name }}-{{ $i }}.
{{- $.Release.Name }}-members.{{ $.Release.Namespace }}.svc
{{- end }}
{{- end }}

{{/* An option's value. toJson keeps large numbers out of exponent notation. */}}
{{- define "kvd.value" -}}
{{- if kindIs "string" . }}{{ . }}
{{- else if kindIs "slice" . }}{{ join "," . }}
{{- else }}{{ toJson . }}
{{- end }}
{{- end }}

{{- define "kvd.certHosts" -}}
{{- $service := printf "%s.%s" .Release.Name .Release.Namespace -}}
{{ .Release.Name }},{{ $service }},{{ $service }}.svc,{{ $service }}.svc.cluster.local
{{- ",localhost,127.0.0.1" }}
{{- with index (.Values.options | default dict) "cert-hosts" }},{{ include "kvd.value" . }}{{ end }}
{{- end }}

{{- define "kvd.claim" -}}
accessModes: [ReadWriteOnce]
resources:
  requests: {storage: {{ .size | quote }}}
{{- with .className }}
storageClassName: {{ . | quote }}
{{- end }}
{{- end }}

{{/* Not empty with rolling updates. */}}
{{- define "kvd.rolls" -}}
{{- $strategy := .Values.updateStrategy | default "OnDelete" | toString }}
{{- if eq $strategy "RollingUpdate" }}true
{{- else if ne $strategy "OnDelete" }}
  {{- fail "updateStrategy must be the string RollingUpdate or OnDelete" }}
{{- end }}
{{- end }}

{{/* The first map with the keys of the second, as JSON. A null removes its key. */}}
{{- define "kvd.override" -}}
{{- $result := first . }}
{{- range $key, $value := last . }}
  {{- if kindIs "invalid" $value }}
    {{- $_ := unset $result $key }}
  {{- else }}
    {{- $_ := set $result $key $value }}
  {{- end }}
{{- end }}
{{- toJson $result }}
{{- end }}

{{/* What the members' pods share with that of the check. */}}
{{- define "kvd.pod" -}}
automountServiceAccountToken: false
{{- $context := dict "runAsNonRoot" true "runAsUser" 379 "runAsGroup" 379 "fsGroup" 379
                     "fsGroupChangePolicy" "OnRootMismatch"
                     "seccompProfile" (dict "type" "RuntimeDefault") }}
securityContext: {{ include "kvd.override"
                    (list dict (.Values.podSecurityContext | default $context)) }}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with index $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{/* Likewise for their containers. */}}
{{- define "kvd.container" -}}
{{- $image := .Values.image | default "kvd" }}
{{- if kindIs "map" $image }}
  {{- if not (has (kindOf $image.tag) (list "string" "invalid")) }}
    {{- fail "image.tag must be a string, or 1.0 would become 1; quote it, or use --set-string" }}
  {{- end }}
  {{- $image = printf "%s:%s" ($image.repository | default "kvd")
                              ($image.tag | default .Chart.AppVersion) }}
{{- end -}}
image: {{ $image | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true
                     "capabilities" (dict "drop" (list "ALL")) }}
securityContext: {{ include "kvd.override"
                    (list dict (.Values.securityContext | default $context)) }}
{{- end }}

{{/* Differs from kvd.selector, so that the check's pod never counts as a member. */}}
{{- define "kvd.checkSelector" -}}
app.kubernetes.io/name: kvd-check
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "kvd.antiAffinity" -}}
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
{{- end }}
