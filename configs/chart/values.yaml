# docs/kubernetes/install.md in gryadka's source has the procedures that use these values.

# `raft` runs gryadka-etcd, which serves etcd v3 on port 2379. `caspaxos` serves Redis locks on
# port 6379 and etcd v2 on port 2379. It cannot be changed after the installation.
protocol: raft

# The number of members, from 1 to 7. Change it with `helm upgrade`, not with `kubectl scale`.
replicas: 3

image:
  repository: gryadka
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Set this to the running release, such as "0.10.0", to raise the feature level to that release's.
# The cluster cannot go back to an older image afterwards.
finishUpgrade: ""

nameOverride: ""
fullnameOverride: ""
# Replaces the labels that select the members. It cannot be changed after the installation.
selectorLabels: {}

persistence:
  size: 10Gi
  # The default is the cluster's default class.
  storageClass: ""

resources:
  requests: {cpu: "1", memory: 1Gi}
# The threads that serve clients. The server's own default would count all cores of the host.
threads: 1

raft:
  # How much v3 history to keep. "0" keeps all of it, and "" as much as fits the memory and the disk.
  autoCompactionRetention: 1h
caspaxos:
  # With `connection`, a Redis connection's commands take effect in the order in which they were sent.
  redisOrder: connection
# More flags and variables for the server. A GRYADKA_ variable replaces the one that the chart would set.
extraArgs: []
extraEnv: []

# Whether members `prefer` or `require` different hosts and zones, or have `none` of that.
spread:
  hosts: prefer
  zones: prefer
# If set, these two replace the rules of `spread.hosts` and `spread.zones`.
affinity: {}
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# The Service for clients, NAME-client.
service:
  type: ClusterIP
  annotations: {}

tls:
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. It turns on TLS for
  # clients and peers, which is possible only at the installation.
  existingSecret: ""
  # With `raft`, clients need a certificate of the same CA.
  clientCertAuth: false

auth:
  # A Secret with one key for each user, which holds the password. The key `root` is required.
  existingSecret: ""
  # The users other than root, such as {name: shop, role: write, prefix: /shop/}.
  # With `caspaxos`, the prefix is a key or directory, without a slash at either end.
  # The role is `read` or `write`. Without a prefix, it applies to all keys.
  users: []
  # With `caspaxos`, pods do not start without the Secret on volumes that had users. This lets them,
  # and serves the data to everybody.
  forgetUsers: false

networkPolicy:
  # Only the release's own pods may reach the peer and admin ports.
  enabled: true
  # Who may reach the client and metrics ports, as in a rule's `from`. Empty means everyone.
  clients: []
  monitoring: []

# A ServiceMonitor and a PrometheusRule with the alerts. They need the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  # The labels by which Prometheus selects both objects.
  labels: {}
  # With `caspaxos` and `auth`, Prometheus logs in as this user.
  user: root

backup:
  enabled: false
  # It may begin with a time zone, as in "CRON_TZ=Europe/Berlin 17 3 * * *". The default is the control plane's.
  schedule: "17 * * * *"
  # How many backups to keep.
  keep: 48
  # The alert fires if the last good backup is older than this. It needs kube-state-metrics.
  maxAgeHours: 3
  # Backups go to this PersistentVolumeClaim, or to S3.
  existingClaim: ""
  s3:
    # BUCKET or BUCKET/DIRECTORY.
    path: ""
    # The default is Amazon's.
    endpoint: ""
    region: ""
    # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    existingSecret: ""
  # For the pods that call rclone, such as a service account with access to the bucket.
  serviceAccountName: ""
  rclone:
    repository: docker.io/rclone/rclone
    tag: 1.73.3
    pullPolicy: IfNotPresent

# A pod that keeps full backups and every v3 change, for `gryadkactl v3 revert` and `restore --at`.
archive:
  # The pod runs if this names a PersistentVolumeClaim.
  existingClaim: ""
  # How far back the archive reaches.
  keep: 24h
  # The time between full backups. The default is a quarter of `keep`.
  fullEvery: ""
  # The alert fires if the archive is further behind than this.
  maxLagSeconds: 60

restore:
  # The file name of a backup at the place above, or `latest` for the newest one of this release
  # name and namespace. A new installation serves no client until it has restored that backup.
  # The same file is restored again only with another `bumpIndex`.
  from: ""
  # Revisions and fencing tokens continue above all earlier ones. Another value than this one skips
  # at least that many, and 0 keeps the backup's.
  bumpIndex: 1000000000

# The jobs that change the membership, replace pods and create users.
hooks:
  # Without them, the membership is fixed and you delete each pod yourself to update it.
  enabled: true
  # The tag of the image for all jobs. It must have the programs of this chart's release. The default
  # is `image.tag`, or the chart's appVersion if `image.tag` begins with a lower version.
  tag: ""
  # Under `helm template`, the jobs get random names, so that `kubectl apply` runs them each time.
  # With an ID, such as a commit's, the same values give the same names. Change it for each run.
  runId: ""
  # How long to wait for one member to become healthy. Raise it for a large store, together with
  # Helm's --timeout.
  waitSeconds: 240
  # How long an updated member must stay healthy before the next pod is replaced.
  minReadySeconds: 10
  # For the pods of all jobs, such as what a service mesh needs.
  podLabels: {}
  podAnnotations: {}
  resources:
    requests: {cpu: 100m, memory: 128Mi}
