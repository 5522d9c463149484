# See docs/containers.md.

# RollingUpdate (recommended): an upgrade checks the cluster and then replaces one pod at a time,
# and unknown values are errors. OnDelete: a change reaches a pod only when you delete that pod.
updateStrategy: OnDelete

# Creates an empty cluster whenever no pod has data or backups. A change restarts nothing.
autoInit: false

# Built from deploy/container/Dockerfile. Either one string (default: kvd), or:
# image:
#   repository: registry.example.com/kvd
#   tag: "1.0"  # default: the chart's appVersion
imagePullPolicy: IfNotPresent
imagePullSecrets: []  # such as [{name: registry}]

# Before you lower this, remove the members with kvctl member remove. No claim is ever deleted.
replicas: 3

# Kubernetes does not let an upgrade change storage or backups.
storage:
  size: 10Gi
  className: ""  # empty: the default class

# Each pod gets a claim for its backups, unless existingClaim names a ReadWriteMany claim that
# user 379 can write.
backups:
  size: 20Gi
  className: ""
  existingClaim: ""

# A Secret whose key "secret" has at least 32 random bytes. It grants full access. If this is empty,
# the chart generates one.
existingSecret: ""

resources:
  requests: {cpu: 200m, memory: 512Mi}

# "preferred" also works on a single node. "required" never puts two members in one domain.
antiAffinity: preferred
topologyKey: kubernetes.io/hostname

nodeSelector: {}
tolerations: []
affinity: {}  # a podAntiAffinity here replaces that of antiAffinity
priorityClassName: ""

# These meet the "restricted" Pod Security Standard. A null in -f or --set removes a key.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 379
  runAsGroup: 379
  fsGroup: 379
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

podAnnotations: {}
podLabels:
  job: kvd  # becomes the job label in Prometheus, which the alerting rules select

# Server options, such as {quota-backend-bytes: 4294967296, cert-hosts: [kvd.example.com]}.
options:
  audit-log: stderr

# Lists in the format of a pod. values-off-site.yaml has an example.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
extraContainers: []
extraInitContainers: []

# These two need the Prometheus Operator. Set the labels that your Prometheus selects.
podMonitor:
  enabled: false
  labels: {}
prometheusRule:  # covers every job whose name starts with kvd, so enable it in one release
  enabled: false
  labels: {}

# Admits only members to the peer ports. The lists restrict the other ports to sources such as
# [{podSelector: {matchLabels: {app: shop}}}]. An empty list admits all sources.
networkPolicy:
  enabled: false
  clients: []  # port 2379
  monitoring: []  # port 2381
