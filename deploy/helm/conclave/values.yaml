# See docs/getting-started/helm.md and docs/operations/kubernetes.md in the manual.

# Number of nodes: 3, 5 or 7, or 1 for a trial.
replicas: 3

image:
  # Conclave has no public registry. Push the image to your own, and name it here.
  repository: conclave
  # Default: the chart's appVersion.
  tag: ""
  # Takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Prefix of all object names. Default: the release name, followed by "-conclave" unless it contains that word.
# It is part of the nodes' addresses, so it cannot change later.
fullnameOverride: ""
clusterDomain: cluster.local

cluster:
  # Allow the first pod to create a cluster if none has ever existed. Set to false to restore from a backup.
  create: true
  # ID of the first account, as a quoted string of 12 digits. Default: random. Used only when the cluster is created.
  accountId: ""
  # The first is the default region. Used only when the cluster is created.
  regions: [us-east-1]
  # Additional names for the nodes' certificates, such as a load balancer's. To change them in a running cluster, also
  # change the cluster setting `cluster.hosts`.
  extraHosts: []

# The keyfile unwraps the root key. Without it, no node can start and no backup can be restored.
keyfile:
  # A Secret that holds 64 hexadecimal digits. If empty, the chart generates one. Required with tools that run
  # `helm template`, such as Argo CD.
  existingSecret: ""
  key: root.keyfile

# Node settings, by section of conclave.toml. Example: {log: {format: json}, audit: {days: 30}}
config: {}

# Keep restarted pods in their init container, so that you can run commands on a stopped node.
maintenance: false

# Upgrade without first checking that every voter is serving and keeps its pod. Use it only for a repair.
skipQuorumCheck: false

# Choose these before you install. To change them later, see "Expand the volumes" in docs/operations/kubernetes.md.
persistence:
  size: 10Gi
  # Default: the cluster's default storage class. The volumes must honor fsync.
  storageClass: ""

service:
  type: ClusterIP
  annotations: {}
  # Also expose the web console, on port 7402.
  console: false
  # The host in console links. List it in cluster.extraHosts too. Default: the first of those if the console is exposed,
  # otherwise localhost, for `kubectl port-forward`.
  consoleHost: ""
  # For NodePort and LoadBalancer. `Local` preserves client addresses for `aws:SourceIp` and audit records.
  externalTrafficPolicy: ""

# Address to listen on. Use "::" in an IPv6 cluster.
bind: 0.0.0.0

backup:
  enabled: false
  # `s3://bucket/prefix`. Leave empty to use existingClaim.
  to: ""
  # A ReadWriteMany claim, which every pod mounts at /backups. No pod can start while its storage is down.
  existingClaim: ""
  # Cron schedule for full backups, in UTC.
  full: "0 2 * * *"
  # Maximum interval between backups.
  every: 5m
  keep: 30d
  s3:
    endpointUrl: ""
    region: ""
    # `path` or `virtual`.
    addressingStyle: path
    # A secret in Conclave, under conclave/backup/, with `access_key_id` and `secret_access_key` as JSON.
    credentialsSecret: ""
    # A ConfigMap whose key ca.pem holds the endpoint's CA. Default: the image's trust store.
    caConfigMap: ""

# These objects need the Prometheus Operator.
metrics:
  # The `job` label. The Grafana dashboard expects `conclave`.
  jobName: conclave
  serviceMonitor:
    enabled: false
    interval: 15s
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}
    # The URL of the manual that alerts link to, such as https://secrets.example.com:7402/manual.
    manualUrl: ""

# Restricts incoming traffic. Only the nodes can reach the peer port.
networkPolicy:
  enabled: false
  # Sources that can reach the client and console ports, including Prometheus. Default: this namespace.
  clients:
    - podSelector: {}

podDisruptionBudget:
  enabled: true

# `required` never puts two nodes on one machine, and needs as many machines as replicas. Use it in production.
antiAffinity: preferred
# Replaces the rule that antiAffinity generates.
affinity: {}
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""

resources:
  requests:
    cpu: 250m
    memory: 512Mi
  # The default quota on stored bytes follows this limit: 448 MiB for 2Gi. Without one, it follows the machine's memory.
  limits:
    memory: 2Gi

# Time for clients to stop using a terminating pod before its node shuts down. Needs Kubernetes 1.30.
drainSeconds: 5
terminationGracePeriodSeconds: 60

# These apply to the hooks' pods too. Use them to opt out of a mesh sidecar, which keeps a hook from finishing.
podAnnotations: {}
podLabels: {}
# On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# These apply to the node's container and to its init container.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
