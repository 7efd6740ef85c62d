package cluster

import (
	"errors"
	"fmt"
	"time"

	"concordat/js-apps/api"
	"concordat/node/attest"
	"concordat/node/attest/snp"
)

// ScriptVerifier returns the verifier for snp_attestation.verifySnpAttestation. It reads no table:
// a script decides itself about a measurement.
func ScriptVerifier(r attest.Registry) api.SNPVerifier {
	return scriptVerifier{r[attest.FormatSNP]}
}

type scriptVerifier struct{ verifier attest.Verifier }

// At implements api.TimedSNPVerifier.
func (s scriptVerifier) At(now time.Time) api.SNPVerifier {
	v, ok := s.verifier.(*snp.Verifier)
	if !ok {
		return s
	}
	timed := *v
	timed.Now = func() time.Time { return now }
	return scriptVerifier{&timed}
}

// VerifySNP implements api.SNPVerifier.
func (s scriptVerifier) VerifySNP(evidence, endorsements, endorsedUVM []byte,
	endorsedTCB *string) (*api.SNPResult, error) {
	e := &attest.Evidence{
		Format: attest.FormatSNP, Quote: evidence, Endorsements: endorsements,
		UVMEndorsements: endorsedUVM,
	}
	if endorsedTCB != nil {
		e.EndorsedTCB = *endorsedTCB
	}
	if endorsedTCB != nil && *endorsedTCB == "" || endorsedUVM != nil && len(endorsedUVM) == 0 {
		return nil, errors.New("SEV-SNP: an endorsement is empty: leave the argument out if there is none")
	}
	c, err := s.verifier.Verify(e)
	if err != nil {
		return nil, err
	}
	out := &api.SNPResult{Attestation: evidence}
	if c.UVM == nil {
		return out, nil
	}
	if !snp.IsMicrosoftUVM(c.UVM) {
		return nil, fmt.Errorf("the utility VM is endorsed by %.128q as %.64q %s, which is none that scripts are told of", c.UVM.DID, c.UVM.Feed, c.UVM.SVN)
	}
	out.UVM = &api.UVMEndorsements{DID: c.UVM.DID, Feed: c.UVM.Feed, SVN: c.UVM.SVN}
	return out, nil
}
