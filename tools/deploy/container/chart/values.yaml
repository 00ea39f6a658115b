image:
  repository: pando
  # Default: the chart's version, up to any plus sign.
  tag: ""
  pullSecrets: []

# Let helm install start a new, empty tree, unless the release has volumes from before. Not for an import or a restore.
bootstrap: false
# The number of voters.
members: 3
# The number of pods, if it differs: while scaling, or 0 to stop the ensemble. Pods beyond the voters are observers.
replicas: null
# With OnDelete, a pod gets new values only when you delete it, and keeping the quorum is up to you.
updateStrategy: RollingUpdate
# Stop the ensemble, and run an idle pod on each volume, for pandod's offline commands.
maintenance: false
# Have the API server refuse changes that would cost the quorum. This needs Kubernetes 1.30, and the right to create a
# ValidatingAdmissionPolicy. Default: only if the chart cannot see the cluster, as with helm template and Argo CD.
admissionPolicy: null

# With false, members may share a node, whose loss can then stop the ensemble.
onePerNode: true
nodeSelector: {}
tolerations: []
priorityClassName: ""
# For the members' pods.
podAnnotations: {}
# The user and group of all pods, or "auto" where the cluster assigns them, as OpenShift does.
userId: 1000
# With "", members get short names, which resolve only in their own namespace.
clusterDomain: cluster.local
# Members call each other by the names of their "services", whose addresses never change, or of their "pods".
# Default: services, but pods with TLS, because the certificate must have the names.
memberNames: null

# Each member's volume.
storage:
  size: 10Gi
  # Default: global.storageClass, or else the cluster's default.
  className: ""
  # For a StatefulSet that was created without global.storageClass, where the chart cannot see the cluster.
  ignoreGlobalClass: false

# pandod derives its memory budget from the limit.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}
# For the hooks, and the pod that adds accounts. Default: 64Mi, or the minimum of the namespace's LimitRanges. Set it if
# the chart cannot see those, or may not list them.
helperResources: {}

tls:
  # A Secret with tls.crt, tls.key and ca.crt. All ports but the one for monitoring then use TLS, and 8443 serves the
  # web page and the HTTP API. Turning TLS on or off needs a stop.
  secret: ""

# These need TLS.
accounts:
  # Refuse clients that have neither an account nor a certificate. With superUserSecret, a new tree also enforces roles.
  required: false
  # The subject of the super user's certificate, such as CN=admin.
  superUser: ""
  # A Secret of names and passwords. A pod adds these accounts, as teams if roles are enforced, and sets their
  # passwords whenever the Secret changes.
  passwordSecret: ""
  # For that pod, a Secret with the super user's tls.crt, tls.key and ca.crt.
  superUserSecret: ""

# etcd's API on port 2379, and Consul's KV API on 8500.
etcd: false
consul: false

# Further keys of pando.conf(5), such as {maxClientCnxns: 500}. They show in the pods' specs, so put no secrets here.
# Unless you set backupDir, each member keeps six hourly backups in /data/backups; {backupDir: ""} turns that off.
settings: {}
