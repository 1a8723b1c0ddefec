# See docs/guides/kubernetes.md and docs/reference/chart.md. Objects have fixed names, so a namespace holds one release.

image:
  repository: ipamd
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of image pull Secrets.
  pullSecrets: []

# Number of ipamd nodes; must be odd. With podNetwork, there is one on each of podNetwork.hosts.
replicas: 3
# Never put two ipamd nodes on one Kubernetes node.
antiAffinity: true
nodeSelector: {}
tolerations: []
# 1 GiB holds about a million allocations.
resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 1Gi
# The volume of each ipamd node. With podNetwork, podNetwork.dataDir is used instead.
storage:
  size: 10Gi
  className: ""
# Extra environment variables for `ipamd serve`, such as IPAMD_PROFILE: slow-disk.
env: {}

tls:
  # Extra host names and IP addresses for the certificate.
  extraNames: []
  # How long the certificate is valid. It is renewed after half of that.
  days: 365
  # If not 0, the same in minutes, to test the renewal. At least 4.
  minutes: 0
  # Get the certificate from cert-manager, which also renews it.
  certManager:
    enabled: false
    # Default: a self-signed CA for this release.
    issuerRef: {}

# Single sign-on in the web console, with an OpenID Connect provider. See docs/guides/single-sign-on.md.
sso:
  # The provider's issuer URL, and the client ID of ipamd there. Setting both enables single sign-on.
  issuer: ""
  clientId: ""
  # An existing Secret with the key `client-secret`. Not for a public client.
  clientSecretName: ""
  # An existing ConfigMap with the provider's CA in the key `ca.crt`. Default: the public CAs.
  caConfigMapName: ""
  # How the secret is sent: client_secret_basic or client_secret_post. Default: the first that the provider offers.
  authMethod: ""
  # An HTTP proxy for the requests to the provider, such as http://proxy.example:3128. It is not stored as a secret.
  proxy: ""
  # The scopes besides openid. Default: profile and email.
  scopes: []
  # The claims of the ID token that bindings match. Default: groups and sub.
  groupsClaim: ""
  subjectClaim: ""

# A PodMonitor and alerts for the Prometheus operator.
monitoring:
  enabled: false
  # Labels that your Prometheus selects on.
  labels: {}
  # Also record the allocation and release counters by `slice`. See docs/guides/kubeslice.md.
  kubeslice: false

# See docs/guides/backup-kubernetes.md.
backup:
  # Keep a continuous backup: a full backup, and every write after it.
  continuous: false
  # Its volume source, such as {nfs: {server: 192.0.2.9, path: /exports/ipamd}} or {persistentVolumeClaim: {claimName: NAME}}.
  # Default: a new claim, which is deleted with the namespace.
  continuousVolume: {}
  # How far back it can be restored, in hours (h) or days (d).
  keepFor: 7d
  # A CronJob that writes nightly backups to another claim.
  enabled: false
  # In cron format.
  schedule: "30 2 * * *"
  # Number of nightly backups to keep.
  keep: 14
  # For each of the two claims.
  size: 10Gi
  className: ""

# Serve IPPool, IPClaim and the other kinds of ipam.miloapis.com through this cluster's API server. See docs/guides/kubectl.md.
aggregatedApi:
  enabled: false
  # The ipamd tenant that holds these objects. It is created if it does not exist.
  tenant: kubernetes
  # Behind Milo's API server: serve each project from the tenant of its name.
  projects: false

# Provide this cluster's pod network. No other CNI may be installed.
podNetwork:
  enabled: false
  # The IPv4 addresses of all pods, such as 10.244.0.0/16. It can grow later.
  # No other CNI may use them.
  cidr: ""
  # Their IPv6 addresses, such as fd00:10:244::/56. Set one range or both.
  cidr6: ""
  # The first internal addresses of the Kubernetes nodes that run ipamd. Their order gives the node ids.
  hosts: []
  # Each Kubernetes node gets blocks of this prefix length, as many as it needs.
  blockLength: 26
  blockLength6: 120
  mtu: 1500
  # Keep routes to the other Kubernetes nodes' blocks, which requires all of them to be on one link.
  routes: true
  # Masquerade traffic that leaves the pod network.
  masquerade: true
  # Where ipamd keeps its data on the hosts. It cannot be changed later.
  dataDir: /var/lib/ipamd

# Install the CNI plugin for networks that Multus attaches. The cluster's own network is not touched.
secondaryNetworks:
  enabled: false
  # Cluster IP of the Service through which hosts reach ipamd. Required with cert-manager; otherwise Kubernetes chooses one.
  clusterIP: ""
  # Allow networks with "sticky": "pod". Every host may then change any claim of cni.tenant.
  sticky: false
  # Allow networks with "nodeLabels", which choose pools by the Node's labels. Every host may then list the Nodes.
  # See docs/guides/racks.md.
  nodeLabels: false

# For podNetwork and secondaryNetworks.
cni:
  # The ipamd tenant that holds this cluster's addresses. It cannot be changed later.
  tenant: default
  binDir: /opt/cni/bin
  confDir: /etc/cni/net.d
  # How long a Node must stay deleted before its addresses and blocks are released.
  deletedNodeGraceSeconds: 600
  # The replicas of the controller, each on its own host. Default: 2, or 1 if Helm finds only one host for them.
  controllerReplicas: null

# Give each Node its spec.podCIDRs, in place of kube-controller-manager. See docs/guides/node-pod-cidrs.md.
nodeCidrs:
  # The name of this Kubernetes cluster in ipamd. Setting it installs the controller.
  cluster: ""
  tenant: default
  # The cluster's pool of each address family, the primary family first. Default: the pool with the cluster's name.
  pools: []
  # Label keys, such as [rack]. A Node gets its CIDRs from the first of `pools` that has the Node's values for them and is not
  # full, and waits if there is none. `pools` may then list several pools of a family. See docs/guides/racks.md.
  nodeLabels: []
  # Record the CIDRs that Nodes have and report conflicts, but assign none.
  recordOnly: false
  # How long a Node must stay deleted before its CIDRs are released into their pool's grace period.
  deletedNodeGraceSeconds: 600
  # The address of the API server, if the Service `kubernetes` needs the pod network, as with Cilium in place of kube-proxy.
  apiServerHost: ""
  apiServerPort: 6443
  # The port of the controller's metrics, or 0 for none. With an external ipamd, it is a port of the host.
  metricsPort: 7403
  # The replicas of the controller, each on its own host. Default: 2, or 1 if Helm finds only one host for them.
  replicas: null
  nodeSelector: {}

# Give each Service of type LoadBalancer its addresses, which MetalLB or another program announces. See docs/guides/load-balancers.md.
loadBalancers:
  # The name under which the pools list this cluster's controller, such as east-lb. Setting it installs the controller.
  cluster: ""
  tenant: default
  # The pools of the addresses.
  pools: []
  # Limits pools to namespaces, such as {public: [ingress]}. A pool that is not listed here, or has ["*"], serves all namespaces.
  namespaces: {}
  # The pools for a Service that asks for none. It gets an address from the first that serves its namespace and is not full.
  # Default: only the first of `pools` that serves its namespace, for each address family.
  autoAssign: []
  # Record the addresses that Services have and report conflicts, but change no Service.
  recordOnly: false
  # Serve the Services of this class. Default: those without a class.
  loadBalancerClass: ""
  # The domain in which Services may ask for DNS names, such as apps.example.org.
  dnsSuffix: ""
  # How long an address must stay unused before it is released into its pool's grace period.
  deletedServiceGraceSeconds: 60
  # The Secret with this controller's token and CA, if nodeCidrs uses external.secretName.
  secretName: ""
  # The port of the controller's metrics, or 0 for none. With podNetwork, it is a port of the host.
  metricsPort: 7404
  # The replicas of the controller, each on its own host. Default: 2, or 1 if Helm finds only one host for them.
  replicas: null
  nodeSelector: {}
  # Enough for about 5,000 Services.
  resources:
    requests:
      cpu: 10m
      memory: 32Mi
    limits:
      memory: 256Mi

# Use an ipamd outside this cluster for nodeCidrs and loadBalancers, and install none.
# The values of ipamd's own pods, such as resources, then do not apply.
external:
  # Its URLs.
  endpoints: []
  # An existing Secret with the keys `token` and `ca.crt`. Required for https.
  secretName: ""

# A ValidatingAdmissionPolicy that stops `kubectl apply` from rolling out harmful values: true, false or auto. It needs
# cluster-wide rights, so with auto, `helm upgrade` adds it only to a release with podNetwork or secondaryNetworks.
admissionPolicy: auto

# The `iss` of service account tokens: kubectl get --raw /.well-known/openid-configuration
serviceAccountIssuer: https://kubernetes.default.svc.cluster.local
