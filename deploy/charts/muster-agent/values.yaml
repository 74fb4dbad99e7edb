# An image with `muster` on its PATH. Written by `muster cluster join NAME --kubernetes IMAGE --values`, as is `join`.
image: ""

# The hub's address and the join credentials. Becomes the Secret `muster-join`; without it, that Secret must exist.
join: {}
#  member: oregon
#  hub: https://10.0.0.5:7451
#  caPin: sha256:...
#  token: ...          valid once, for five minutes; the agent then stores a certificate
#  entry: {}           the member's entry of a members file

# Creates the agent's service account and roles. Disable it if you apply deploy/agent/rbac.yaml separately.
rbac: {create: true}

# The namespaces that jobs may use here. They must exist. The agent can create Pods and access Secrets only there. Empty: all.
namespaces: []

# Number of agents; one is active. Several share a volume, which needs ReadWriteMany storage. Only a single
# agent goes on serving requests while the API server is away.
replicas: 1

# Storage for the agent's state, including the member's identity, and outputs until they are stored.
# None: the installed size, or else 20Gi, the store's default quota of a namespace.
# `helm template` sees no installation, and takes 1Gi.
storage: ""
# None: the cluster's default. A new EKS cluster has no default.
storageClass: ""
# A volume for the cache of datasets and working folders, as in a Pod: {emptyDir: {sizeLimit: 50Gi}}. None: they share the storage above.
cacheVolume: {}

# The DaemonSet that reads the notices of spot Nodes.
notices:
  # aws, gcp, azure or none. auto: aws on EKS if the chart creates the roles, and otherwise none.
  cloud: auto
  # Selects its Nodes, in place of the clouds' labels for spot Nodes.
  nodeSelector: {}

# Annotations of the agent's service account and Pods, and more variables of its container, as in a Pod.
serviceAccount: {annotations: {}}
podAnnotations: {}
env: []
imagePullSecrets: []
# A Secret in muster-system that pulls the image for the helpers in jobs' Pods. Teams can read its copy.
helperPullSecret: ""

# A ServiceMonitor for the Prometheus Operator, with the labels by which your Prometheus selects it.
serviceMonitor: {enabled: false, interval: 30s, labels: {}}

# Resources of the agent's container; those of deploy/agent/agent.yaml unless given.
resources: {}
nodeSelector: {}
tolerations: []
