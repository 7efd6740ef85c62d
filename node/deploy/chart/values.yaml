# Nodes: 1, 3, 5 or 7. A release refuses a lower number than it has: see docs/KUBERNETES.md.
replicas: 3

# command replaces the image's entry point: [/usr/bin/concordat-node] is a node without the tools.
image: {repository: concordat, tag: "", digest: "", pullPolicy: IfNotPresent, command: []}

# Virtual protects nothing from the operators of the cluster. values-snp.yaml and values-sgx.yaml
# have what confidential machines need; neither has run on such a machine.
platform: Virtual

# The numbers of the groups that own the platform's devices on the workers, such as /dev/sgx_provision.
deviceGroups: []

# On SGX, the content of /etc/sgx_default_qcnl.conf, in place of the image's. It says where Intel's
# quote provider fetches the processor's certificate: {pccs_url: https://HOST/sgx/certification/v4/}.
quoteProvider: {}

# The volume of the only pod has the folder node/ of `concordat init service` or `concordat join`.
# The values service, founding, operator and config are then not used.
existingFolder: false

service:
  # The certificate of the service or of its authority, in PEM. Until it is set, the first pod founds
  # a service and the others wait. The cluster then keeps it, also if this is empty again.
  certificate: ""

# What a new service begins with.
founding:
  constitution: ""      # --set-file founding.constitution=constitution.js
  recoveryThreshold: 1
  certificateDays: 90
  members: {}           # NAME: {certificate: PEM, encryptionKey: PEM}

operator:
  # The name of a Secret of type kubernetes.io/tls with the operator's certificate and key. On
  # confidential machines, a pod takes the place of a dead node without a vote only with them.
  secret: ""

# Anything else in the nodes' configuration file, such as {ledger_signatures: {majority: true}}.
config: {}

ports: {rpc: 8000, node: 8001}
storage: {size: 20Gi, className: ""}
resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 4Gi}

# Two nodes never share a machine, and pods are spread over topologyKey, such as zones. For
# development, ScheduleAnyway with the key kubernetes.io/hostname lets them share one.
spread: {topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule}
nodeSelector: {}
tolerations: []
podAnnotations: {}
# Other nodes reach the port for nodes; everybody reaches the port for clients.
networkPolicy: {enabled: true}

# With a domain, each pod gets a Service of this type, and the name POD.DOMAIN in its certificate.
external: {domain: "", type: LoadBalancer}

# Has the API server refuse fewer pods and rolling updates, also from kubectl and helm rollback. It
# needs Kubernetes 1.30, and the right to create a ValidatingAdmissionPolicy.
admissionPolicy: {enabled: true}
