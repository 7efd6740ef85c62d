package snp

import (
	"strconv"

	"concordat/node/attest"
)

// azureMachines has the machines that Microsoft builds for confidential containers, on container
// instances and on Kubernetes, from their first good version on: the same as in CCF.
var azureMachines = []struct {
	did, feed string
	svn       uint64
}{
	{microsoftDIDPrefix + "1.3.6.1.4.1.311.76.59.1.2", "ContainerPlat-AMD-UVM", 100},
	{microsoftDIDPrefix + "1.3.6.1.4.1.311.76.59.1.5", "ConfAKS-AMD-UVM", 1},
}

const microsoftDIDPrefix = "did:x509:0:sha256:I__iuL25oXEVFdTP_aBLx_eT1RPHbCQ_ECBQfYZpt9s::eku:"

// IsMicrosoftUVM reports whether a verified endorsement is Microsoft's. Anybody can set up an
// authority and endorse a machine. So where no table says which ones members trust, this decides.
func IsMicrosoftUVM(c *attest.UVMClaims) bool {
	svn, err := strconv.ParseUint(c.SVN, 10, 64)
	for _, a := range azureMachines {
		if err == nil && c.DID == a.did && c.Feed == a.feed && svn >= a.svn {
			return true
		}
	}
	return false
}
