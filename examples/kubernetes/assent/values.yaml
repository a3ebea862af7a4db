# The manual for this chart is docs/operations/kubernetes.md. No value is a secret: keys and passwords come from existing Secrets.

# For a parent chart's "condition: assent.enabled". It has no default, which would override the parent's tags.
# enabled: true

image:
  repository: localhost/assent # from "make image"; push it to your registry
  tag: "" # default: the chart's appVersion
  digest: "" # sha256:...; if it is set, the tag is ignored
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The databases that the agents serve, by the names under which applications enlist them.
databases: {}
#  bank_a:
#    kind: postgresql # or mariadb, mysql, redis
#    settings: host=db1 dbname=bank user=assent_agent # or a URL without a password
#    passwordSecret: {name: bank-a, key: password}

group:
  # Whether "helm install" may create a new group. An upgrade does so only if it first adds this chart as a dependency.
  # If your tool applies the output of "helm template", as Argo CD does, set this to false after the first installation.
  create: true

# Stops all daemons, and keeps their volumes. An upgrade to another release must go through this.
stopped: false

# TLS is always on. This mode, require or prefer, also reaches the applications' ConfigMap. The two differ only for a
# program with your own certificate authority; see docs/operations/keys.md.
tls: require

keys:
  # The NAME that you gave to "txadmin keygen --kubernetes". Default: the release's full name.
  secretPrefix: ""

coordinators:
  replicas: 3 # 1, 3 or 5
  # Each node gets two such volumes, for its data and for its daily backups.
  storage: # Kubernetes does not let an upgrade change these
    size: 1Gi
    className: "" # default: the cluster's default class
  # "required" leaves a pod pending instead of putting two on one node, or of filling the zones unevenly.
  # In production, set "nodes: required".
  spread:
    nodes: preferred
    zones: preferred
  # Further settings of txcoordd; see docs/reference/configuration.md.
  settings:
    election: 1s
  env: [] # further variables, as in a container's "env"
  resources:
    requests: {cpu: 100m, memory: 256Mi}

agents:
  replicas: 2
  # Further settings of txagentd, such as "connections: 32".
  settings: {}
  env: []
  #  - {name: PGSSLMODE, value: verify-full}
  # Sources of a projected volume at /files, for certificates or named statements.
  files: []
  #  - configMap: {name: database-ca} # for TLS, add "sslmode=verify-full sslrootcert=/files/ca.crt" to the database's settings
  resources:
    requests: {cpu: 100m, memory: 64Mi}

# Starts the group from a file of "txadmin backup", in a Secret (up to 1 MiB) or on a PersistentVolumeClaim.
# While one of the two is set, only the first coordinator runs. Unset it as soon as that one is ready.
restore:
  existingSecret: ""
  existingClaim: ""
  file: assent.backup # the Secret's key, or the path on the volume

http:
  # A Secret with tls.crt and tls.key. With it, metrics, probes and the status page use HTTPS.
  # Without it, only "kubectl port-forward" reaches the status page.
  tlsSecret: ""

# These objects need the Prometheus Operator.
monitoring:
  labels: {} # the labels by which your Prometheus selects them
  serviceMonitor:
    enabled: false
    tlsConfig: {} # with http.tlsSecret: the operator's tlsConfig, usually "ca" and "serverName"
  rules:
    enabled: false # the rules cover all groups that a Prometheus scrapes, so enable them in one release

# Limits incoming connections. Both lists hold NetworkPolicy peers; an empty list admits nobody.
networkPolicy:
  enabled: false
  clients: # applications, and agents outside this release
    - podSelector: {} # all pods of the namespace
  monitoring: [] # readers of the metrics, and with http.tlsSecret of the status page

# These apply to all pods.
serviceAccountName: "" # an existing account. It needs no permissions, and its token is not mounted
nodeSelector: {}
affinity: {} # added to the rules that spread the coordinators and the agents
tolerations: []
priorityClassName: ""
podLabels: {} # the chart's own labels win
podAnnotations: {}
podSecurityContext: # on OpenShift, set the three numbers to null
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}

clusterDomain: cluster.local
# Don't change these after the installation: the volumes and the nodes' addresses depend on the names.
nameOverride: "" # replaces "assent" in RELEASE-assent and in the label app.kubernetes.io/name
fullnameOverride: ""
