package nodeevidence

import (
	"strings"

	"concordat/governance/snpfloor"
	"concordat/ledger/audit"
	"concordat/node/attest"
	"concordat/node/attest/dcap"
	"concordat/node/client/attested"
	"concordat/node/cluster/membership"
)

// AllExceptions returns every word of --allow. Evidence that fails even so is false, or revoked.
func AllExceptions() []string {
	words := []string{
		attested.AllowDebug, attested.AllowExpired, attested.AllowVLEK, attested.AllowVirtual,
		attested.AllowParavisor,
	}
	for _, s := range dcap.Statuses {
		if s != dcap.UpToDate && s != dcap.Revoked {
			words = append(words, string(s))
		}
	}
	return words
}

// FirmwareFlaws returns AMD's bulletins that apply to a machine, and none for other platforms.
func FirmwareFlaws(c *attest.Claims) []string {
	if c.TCB == nil {
		return nil
	}
	version, _ := membership.TCBVersion(c.TCB) // an unknown processor has no bulletins
	return append(membership.FirmwareFlaws(c), snpfloor.UnfixedLater(c.TCB.CPUID, version)...)
}

// Weaknesses returns the reasons why evidence that verifies may not have kept out the operator.
func Weaknesses(c *attest.Claims) (list []string) {
	if c.Format == attest.FormatVirtual {
		list = append(list, audit.VirtualWarning)
	}
	if c.FirmwareOnly {
		list = append(list, audit.FirmwareOnlyWarning)
	}
	if c.Debug {
		list = append(list, "the operator can read the memory of code in debug mode")
	}
	if c.Machine != nil && !c.Machine.Booted() {
		list = append(list, "the firmware did not measure the kernel")
	}
	if flaws := FirmwareFlaws(c); len(flaws) > 0 {
		list = append(list, "the firmware has known flaws: "+strings.Join(flaws, ", "))
	}
	return list
}
