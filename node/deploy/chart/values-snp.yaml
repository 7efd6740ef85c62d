# For machines of the cluster that are SEV-SNP guests. Written from documents: it never ran on one.
#
# THIS DOES NOT PROTECT A NODE FROM THE CLUSTER'S ADMINISTRATORS. The evidence is about the worker, not
# the pod: they can get it for any key, and read the node's memory. docs/ENCLAVES.md has an image that
# is measured. On Google's and Amazon's workers a node refuses to start.
#
# A pod needs the device /dev/sev-guest. Kubernetes hands out devices through a device plugin; put the
# name that yours has into the limits. The node runs without root's rights, so the container runtime
# must give it the device: containerd does with device_ownership_from_security_context = true.
platform: SNP
image: {command: [/usr/bin/concordat-node]}
resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 4Gi, squat.ai/sev-guest: 1}
