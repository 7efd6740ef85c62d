// Package azure makes and verifies evidence of Azure's confidential virtual machines on SEV-SNP.
//
// The processor measures only Microsoft's paravisor, which runs below the guest and has its TPM. So
// the evidence is a chain: the processor vouches for the paravisor's claims, these name the TPM's
// key, and that key signs the registers in which the firmware measured the image. Anybody with a
// server of their own can make such a chain. What makes it Azure's is the ID key in the report.
//
// It is the only package that imports github.com/google/go-tpm. docs/spec/evidence.md has the
// format.
package azure

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"

	"concordat/node/attest"
	"concordat/node/attest/snp"
)

// Verifier implements attest.Verifier for attest.FormatAzureSNP. It is safe for concurrent use.
type Verifier struct {
	SNP *snp.Verifier
	// AnyParavisor accepts every ID key and version. It is for callers that compare Claims.UVM with
	// the members' table.
	AnyParavisor bool
}

// Verify implements attest.Verifier. Claims.UVM names the paravisor, and HostData the image.
func (v *Verifier) Verify(e *attest.Evidence) (*attest.Claims, error) {
	if len(e.UVMEndorsements) > 0 {
		return nil, errors.New("evidence of Azure's virtual machines has no UVM endorsement")
	}
	chain, err := ParseChain(e.Quote)
	if err != nil {
		return nil, err
	}
	c, err := v.verifyParavisor(&chain.Paravisor, e)
	if err != nil {
		return nil, err
	}
	key, err := chain.quoteKey()
	if err != nil {
		return nil, err
	}
	data, err := chain.Quote.Verify(key)
	if err != nil {
		return nil, err
	}
	if chain.PCR(pcrKernel) == [sha256.Size]byte{} {
		return nil, errors.New("PCR 9 is zero: the kernel did not measure what it was started with")
	}
	c.Format, c.HostData, c.FirmwareOnly = attest.FormatAzureSNP, chain.HostData(), false
	c.ReportData = [64]byte{}
	copy(c.ReportData[:], data)
	return c, nil
}

// verifyParavisor verifies that the processor vouches for a paravisor, and for its claims.
func (v *Verifier) verifyParavisor(p *Paravisor, e *attest.Evidence) (*attest.Claims, error) {
	c, err := v.SNP.Verify(&attest.Evidence{
		Format: attest.FormatSNP, Quote: p.Report, Endorsements: e.Endorsements,
		EndorsedTCB: e.EndorsedTCB,
	})
	if err != nil {
		return nil, err
	}
	r, err := snp.ParseReport(p.Report)
	switch {
	case err != nil:
		return nil, err
	case r.VMPL != 0:
		return nil, fmt.Errorf("the guest asked for the report, not the paravisor (VMPL %d)", r.VMPL)
	case [sha256.Size]byte(r.ReportData[:]) != sha256.Sum256(p.Claims):
		return nil, errors.New("the processor's report is about other claims of the paravisor")
	case r.IDKeyDigest == [48]byte{}:
		return nil, errors.New("the report has no ID key: nobody vouches for this paravisor")
	}
	c.UVM = &attest.UVMClaims{
		DID:  didPrefix + hex.EncodeToString(r.IDKeyDigest[:]),
		Feed: hex.EncodeToString(r.FamilyID[:]), SVN: strconv.FormatUint(uint64(r.GuestSVN), 10),
	}
	if v.AnyParavisor {
		return c, nil
	}
	return c, CheckParavisor(c.UVM)
}
