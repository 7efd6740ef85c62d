# For machines with Intel SGX and Intel's device plugin. Written from documents: it never ran on one.
#
# The image is that of `make image-sgx SIZE=medium`. Name it by its digest, or by the tag that the
# command prints. For another size take the memory from docs/spec/platforms.md.
#
# No quote is made without two values of your own: deviceGroups and quoteProvider.pccs_url. See
# "Set up the quote provider" in docs/ENCLAVES.md.
platform: SGX
image: {repository: concordat-enclave, command: []}
resources:
  requests: {cpu: "1", memory: 10Gi}
  limits:
    memory: 10Gi
    sgx.intel.com/enclave: 1
    sgx.intel.com/provision: 1
    sgx.intel.com/epc: 8448Mi
