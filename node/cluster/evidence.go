package cluster

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/node/attest/dcap"
	"concordat/node/attest/snp"
	"concordat/node/attest/virtual"
	"concordat/node/cluster/membership"
)

// Verifiers returns the verifiers of a node on this platform. Anybody can write virtual evidence,
// so only a node that itself has nothing better accepts it. Intel machines pass with any flaws:
// members decide about those, and membership.CheckPolicy reads their table.
func Verifiers(own attest.Format, now func() time.Time) attest.Registry {
	return newVerifiers(own, now, dcap.Policy{Statuses: dcap.AcceptableStatuses()})
}

// JoinedVerifiers returns the verifiers for nodes that have a row already. Intel's statements about
// their platforms expire 30 days after they joined, but nodes run and connect again for longer. So
// expired statements are accepted here.
func JoinedVerifiers(own attest.Format, now func() time.Time) attest.Registry {
	return newVerifiers(own, now, dcap.Policy{
		Statuses: dcap.AcceptableStatuses(), Expired: true,
	})
}

func newVerifiers(own attest.Format, now func() time.Time, p dcap.Policy) attest.Registry {
	intel, err := dcap.New(dcap.Options{Now: now, Policy: p})
	if err != nil {
		panic("evidence: " + err.Error()) // both policies are constants here
	}
	amd := &snp.Verifier{Now: now}
	r := attest.Registry{
		attest.FormatSNP: amd, attest.FormatSGX: intel, attest.FormatTDX: intel,
		attest.FormatAzureSNP: &azure.Verifier{SNP: amd, AnyParavisor: true}, // members list it
	}
	if own == attest.FormatVirtual {
		r[attest.FormatVirtual] = virtual.Verifier{}
	}
	return r
}

// InitialTrust returns the code that may join a new service: the code of the first node, on a
// processor that is at least as well patched.
func InitialTrust(c *attest.Claims, securityPolicy string) (governance.Trust, error) {
	switch c.Format {
	case attest.FormatVirtual:
		return governance.Trust{VirtualMeasurement: c.Measurement, VirtualHostData: c.HostData}, nil
	case attest.FormatSNP, attest.FormatAzureSNP:
		return trustSNP(c, securityPolicy)
	case attest.FormatTDX:
		if c.Machine == nil || !c.Machine.Booted() {
			return governance.Trust{},
				errors.New("this machine's firmware did not measure the kernel (RTMR1 is zero): any other could join in its place; use an image whose boot is measured")
		}
		return governance.Trust{CodeID: c.Measurement}, nil
	case attest.FormatSGX:
		return governance.Trust{CodeID: c.Measurement}, nil
	}
	return governance.Trust{}, nil
}

// AcceptedTCBRows returns the accepted statuses of Intel's platforms in a configuration, as the
// table has them: each status with the advisories that may apply.
func AcceptedTCBRows(statuses map[string][]string) (map[string]tables.AcceptedTCB, error) {
	rows := map[string]tables.AcceptedTCB{}
	for status, advisories := range statuses {
		if !slices.Contains(dcap.AcceptableStatuses(), dcap.Status(status)) {
			return nil, fmt.Errorf("%.64q is none of the statuses that can be accepted: %q",
				status, dcap.AcceptableStatuses())
		}
		rows[status] = tables.AcceptedTCB{Advisories: append([]string{}, advisories...)}
	}
	return rows, nil
}

func trustSNP(c *attest.Claims, securityPolicy string) (governance.Trust, error) {
	t := governance.Trust{SNPHostData: c.HostData, SNPPolicy: securityPolicy}
	version, err := membership.TCBVersion(c.TCB)
	if err != nil {
		return t, fmt.Errorf("the firmware of this node: %w", err)
	}
	t.TCB = map[string]tables.TCBVersion{c.TCB.CPUID: version}
	if c.UVM == nil {
		t.SNPMeasurement = c.Measurement
		return t, nil
	}
	if c.Format == attest.FormatAzureSNP {
		if err := azure.CheckParavisor(c.UVM); err != nil {
			return t, fmt.Errorf("no service begins on this machine: %w", err)
		}
	} else if !snp.IsMicrosoftUVM(c.UVM) { // the host could have made the endorsement
		return t, fmt.Errorf("this machine is endorsed by %q as %.64q, version %s, which is not Microsoft's: its issuer could let any machine join; "+
			"leave attestation.snp_uvm_endorsements_file out, and the service lists what this machine measures", c.UVM.DID, c.UVM.Feed, c.UVM.SVN)
	}
	t.UVM = map[string]map[string]tables.UVMFeed{c.UVM.DID: {c.UVM.Feed: {SVN: c.UVM.SVN}}}
	return t, nil
}
