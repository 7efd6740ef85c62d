# A release is one organisation's part of a service: its node, its follower and its scheduled backup.
# docs/KUBERNETES.md has the steps, and docs/spec/chart.md the rules.

# `concordat kubernetes export` writes these three into kubernetes/values.yaml, and one of the
# podAnnotations.
organisation: {}
# Virtual protects nothing from the operators of the cluster. values-snp.yaml and values-sgx.yaml
# have what confidential machines need; neither has run on such a machine.
platform: Virtual
ports: {rpc: 8000, node: 8001}

# command replaces the node's entry point: [/usr/bin/concordat-node] is a node without the tools.
image: {repository: concordat, tag: "", digest: "", pullPolicy: IfNotPresent, command: []}
imagePullSecrets: []    # [{name: registry}]

# Changes of the node's configuration, such as {logging: {format: Json}}.
config: {}

# The node's pod. A volume keeps the size with which it was installed.
storage: {size: 20Gi, className: ""}
resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 4Gi}
nodeSelector: {}
tolerations: []
affinity: {}
runtimeClassName: ""

# Before the node stops, it waits until the other nodes are a quorum: for this long, less 20 seconds.
terminationGracePeriodSeconds: 600

# The numbers of the groups that own the platform's devices on the workers, such as /dev/sgx_provision.
deviceGroups: []

# On SGX, the content of /etc/sgx_default_qcnl.conf, in place of the image's. It says where Intel's
# quote provider fetches the processor's certificate: {pccs_url: https://HOST/sgx/certification/v4/}.
quoteProvider: {}

# The Service behind the node's published address. A load balancer must pass TLS through.
external:
  type: LoadBalancer
  annotations: {}
  loadBalancerClass: ""
  loadBalancerSourceRanges: []

# Admits connections only to the node's two ports.
networkPolicy: {enabled: true}

follower:
  enabled: true
  flags: []             # of `concordat follow`
  storage: {size: 20Gi, className: ""}
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 2Gi}
  nodeSelector: {}
  tolerations: []
  affinity: {}          # by default, another worker than the node's if there is one

backup:
  enabled: true
  schedule: "17 * * * *"
  timeZone: ""
  # A run that takes longer is ended, and the next one continues it.
  deadlineSeconds: 21600
  # s3://BUCKET/PREFIX or az://CONTAINER/PREFIX. Of the next four values, Azure needs only secret.
  place: ""
  endpoint: ""          # https://HOST:PORT
  region: ""
  secret: ""            # a Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AZURE_STORAGE_CONNECTION_STRING
  ca: ""                # the certificates to trust for the store, in PEM, if it has a private authority
  flags: []             # of `concordat backup run`
  # For a trial, in place of a store: a volume at the node's worker, which is lost with the node.
  onVolume: false
  storage: {size: 20Gi, className: ""}
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 2Gi}
  nodeSelector: {}
  tolerations: []

# PodMonitors of the node and the follower, for the Prometheus operator. The node of a closed service
# needs cert and keySecret in tlsConfig. Every pod of the cluster can read the follower's series.
monitor: {enabled: false, interval: 30s, labels: {}, tlsConfig: {}}

# Labels of all objects, and the settings of all pods.
commonLabels: {}
podLabels: {}
podAnnotations: {}
priorityClassName: ""

# Changes of the security contexts of pods and containers, which meet the standard `restricted` as
# they are. null removes a key, as OpenShift needs for runAsUser, runAsGroup and fsGroup.
podSecurityContext: {}
securityContext: {}
