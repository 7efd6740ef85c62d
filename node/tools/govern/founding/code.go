package founding

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"concordat/governance/snpfloor"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/node/attest/dcap"
	"concordat/node/attest/pin"
	"concordat/node/attest/platform"
	"concordat/node/attest/virtual"
	"concordat/node/client"
)

// Code is what the nodes of a new service run, and on which platform.
type Code struct {
	Platform    platform.Kind `json:"platform"`
	Measurement string        `json:"measurement"` // "" on Azure's virtual machines
	// HostData is for SEV-SNP, and for the virtual platform, where it is the program's SHA-256.
	HostData string `json:"host_data,omitempty"`
	// Flaws are the weaker evidence that members accept, in the words of --allow.
	Flaws []string `json:"allow,omitempty"`
	// Floor is the founder's built-in one for AMD's firmware, before Flaws lower it. Stored data:
	// invitations of earlier releases have none.
	Floor snpfloor.Floor `json:"snp_floor,omitempty"`
}

// platformRules say how a platform names code. The tables list that code on the ledger.
type platformRules struct {
	format                          attest.Format
	measurement                     *regexp.Regexp
	measurementTable, hostDataTable string
}

var sha384Hex = regexp.MustCompile(`^[0-9a-f]{96}$`)

var platforms = map[platform.Kind]platformRules{
	platform.Virtual: {
		attest.FormatVirtual, regexp.MustCompile("^" + virtual.Measurement + "$"),
		tables.VirtualMeasure.Name, tables.VirtualHosts.Name,
	},
	platform.SNP: {
		attest.FormatSNP, sha384Hex,
		tables.SNPMeasure.Name, tables.SNPHosts.Name,
	},
	platform.AzureSNP: {attest.FormatAzureSNP, regexp.MustCompile("^$"), "", tables.SNPHosts.Name},
	platform.SGX:      {attest.FormatSGX, sha256Hex, tables.CodeIDs.Name, ""},
	platform.TDX:      {attest.FormatTDX, sha384Hex, tables.CodeIDs.Name, ""},
}

func (c *Code) validate() error {
	rules, ok := platforms[c.Platform]
	switch {
	case !ok:
		return fmt.Errorf("the platform %.20q: want Virtual, SGX, SNP, AzureSNP or TDX", c.Platform)
	case !rules.measurement.MatchString(c.Measurement):
		return fmt.Errorf("the measurement %.130q is none of %s: want the one that `concordat attest` prints", c.Measurement, c.Platform)
	case rules.hostDataTable == "" && c.HostData != "":
		return fmt.Errorf("the platform %s has no host data: leave it out", c.Platform)
	case rules.hostDataTable != "" && !sha256Hex.MatchString(c.HostData):
		return fmt.Errorf("the host data %.70q: want 64 digits in hex", c.HostData)
	}
	for _, word := range c.Flaws {
		if err := c.validateFlaw(word); err != nil {
			return err
		}
	}
	return c.validateFloor()
}

func (c *Code) validateFlaw(word string) error {
	if isFirmwareWord(word) {
		return c.validateFirmwareWord(word)
	}
	if word != "vlek" && word != firmwareOnly &&
		!slices.Contains(dcap.AcceptableStatuses(), dcap.Status(word)) {
		return fmt.Errorf("%.40q cannot be allowed: want vlek, firmware-only, AMD's firmware as CPUID:VERSION, or one of %q", word,
			dcap.AcceptableStatuses())
	}
	return nil
}

// firmwareOnly is the flaw of SEV-SNP machines that measure only a cloud's firmware. It is no word
// for verifiers: such evidence verifies.
const firmwareOnly = "firmware-only"

func (c *Code) allowsFirmwareOnly() bool { return slices.Contains(c.Flaws, firmwareOnly) }

// Allowed returns the words of --allow with which the evidence of this code verifies.
func (c *Code) Allowed() []string {
	words := slices.DeleteFunc(slices.Clone(c.Flaws), func(word string) bool {
		return word == firmwareOnly || isFirmwareWord(word)
	})
	if c.Platform == platform.Virtual {
		return append([]string{"virtual"}, words...)
	}
	return words
}

// CanSeal reports whether the platform has keys to seal with.
func (c *Code) CanSeal() bool {
	return c.Platform != platform.TDX && c.Platform != platform.AzureSNP && !c.allowsFirmwareOnly()
}

// verifyEvidence refuses a node that does not prove to run this code.
func (c *Code) verifyEvidence(v attest.Verifier, e *client.Evidence) error {
	rules := platforms[c.Platform]
	if attest.Format(e.Format) != rules.format {
		return mismatch("its node is on the platform %.40q, not on %s", e.Format, c.Platform)
	}
	claims, err := pin.Verify(v, e)
	switch {
	case err != nil:
		return mismatch("the evidence of its node does not verify: %v", err)
	case claims.FirmwareOnly && !c.allowsFirmwareOnly():
		return mismatch("the measurement of its node covers only a cloud's firmware")
	case rules.measurementTable != "" && claims.Measurement != c.Measurement:
		return mismatch("its node runs other code, with the measurement %.130q", claims.Measurement)
	case rules.hostDataTable != "" && claims.HostData != c.HostData:
		return mismatch("its node runs other code, with the host data %.70q", claims.HostData)
	}
	return c.checkFirmware(claims)
}

// ListNamedCode lists those parts of a node's code whose digests a member has named, in a
// transaction that is never committed. All else of the evidence must still pass the members' rules.
func ListNamedCode(tx *kv.Tx, claims *attest.Claims, digests []string) (err error) {
	for _, rules := range platforms {
		for table, digest := range map[string]string{
			rules.measurementTable: claims.Measurement, rules.hostDataTable: claims.HostData,
		} {
			if rules.format == claims.Format && table != "" && slices.Contains(digests, digest) {
				rows := tables.Rows[string]{Name: table}
				err = cmp.Or(err, rows.Put(tx, digest, tables.AllowedToJoin))
			}
		}
	}
	return err
}

// listable returns the keys that each table of trusted code may have.
func (c *Code) listable() map[string][]string {
	listed := map[string][]string{tables.IntelTCB.Name: c.Flaws}
	for _, rules := range platforms {
		listed[rules.measurementTable], listed[rules.hostDataTable] = nil, nil
	}
	own := platforms[c.Platform]
	listed[own.measurementTable], listed[own.hostDataTable] = []string{c.Measurement},
		[]string{c.HostData}
	if c.Platform == platform.AzureSNP {
		listed[tables.SNPUVM.Name] = []string{azure.MicrosoftDID}
	}
	delete(listed, "")
	return listed
}
