package snp_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-sev-guest/abi"
	"github.com/google/go-sev-guest/proto/sevsnp"
	"github.com/google/go-sev-guest/verify"

	"concordat/node/attest"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
)

// verifyWithGoSEVGuest returns the result of go-sev-guest's own verifier, with AMD's roots and
// without a network. It checks no policy.
func verifyWithGoSEVGuest(quote []byte, e *snp.Endorsements) error {
	report, err := abi.ReportToProto(quote)
	if err != nil {
		return err
	}
	return verify.SnpAttestation(&sevsnp.Attestation{
		Report: report, CertificateChain: &sevsnp.CertificateChain{
			VcekCert: e.Leaf.Raw, AskCert: e.Intermediate.Raw, ArkCert: e.Root.Raw,
		},
	}, &verify.Options{DisableCertFetching: true, Now: recordedAt})
}

// TestAgreesWithGoSEVGuest: evidence that this package accepts is also accepted by the other
// verifier. The test uses recorded reports, flipped ones, and the endorsements of another
// processor. The reverse does not hold: the other verifier drops four bits of the stepping before
// it checks the signature.
func TestAgreesWithGoSEVGuest(t *testing.T) {
	v := &snp.Verifier{Now: fixedClock(recordedAt)}
	milan, npm := recorded(t, "milan"), recorded(t, "npm")
	accepted, flips := 0, rand.New(rand.NewPCG(1, 0))
	for _, c := range []struct{ quote, endorsements []byte }{
		{milan.Quote, milan.Endorsements}, {npm.Quote, npm.Endorsements}, {milan.Quote, npm.Endorsements}, {npm.Quote, milan.Endorsements},
	} {
		e := fixture.Must(snp.ParseEndorsements(c.endorsements))(t)
		for i := range 50 {
			quote := slices.Clone(c.quote)
			if i > 0 {
				quote[flips.IntN(len(quote))] ^= 1 << flips.IntN(8)
			}
			_, ours := v.Verify(&attest.Evidence{Quote: quote, Endorsements: c.endorsements})
			if ours != nil {
				continue
			}
			accepted++
			fixture.NoError(t, verifyWithGoSEVGuest(quote, e), "we accept what they refuse")
		}
	}
	fixture.Equal(t, accepted, 2, "reports were accepted, want 2")
}

func FuzzReport(f *testing.F) {
	f.Add(attestTo(f, mint(f, snp.Milan, false), "key").Quote)
	for _, path := range fixture.Optional(f, "attestation/snp/*.bin") {
		f.Add(fixture.File(f, path))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := snp.ParseReport(b)
		if err == nil && (r.Product == "" || len(r.ChipID) == 0 || len(r.CPUID) != 8) {
			t.Errorf("%+v", r)
		}
	})
}

func FuzzEndorsements(f *testing.F) {
	f.Add(mint(f, snp.Milan, false).Endorsements().PEM())
	for _, path := range fixture.Optional(f, "attestation/snp/npm.pem") {
		f.Add(fixture.File(f, path))
	}
	f.Add([]byte(`{"vcekCert":"","certificateChain":"","tcbm":"DB18000000000004"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := snp.ParseEndorsements(b)
		if err != nil {
			return
		}
		again, err := snp.ParseEndorsements(e.PEM())
		if err != nil || !again.Leaf.Equal(e.Leaf) || !again.Root.Equal(e.Root) {
			t.Errorf("what was read is not written: %v", err)
		}
	})
}

func BenchmarkVerify(b *testing.B) {
	v := &snp.Verifier{Now: fixedClock(recordedAt)}
	plain, endorsed := recorded(b, "npm"), recorded(b, "npm")
	endorsed.UVMEndorsements = readVector(b, "npm.uvm.cose")
	for name, e := range map[string]*attest.Evidence{"report": plain, "report+uvm": endorsed} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				fixture.Must(v.Verify(e))(b)
			}
		})
	}
}
