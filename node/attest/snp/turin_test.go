package snp

import (
	"crypto/x509"
	"slices"
	"testing"
	"time"

	"github.com/google/go-sev-guest/abi"
	"github.com/google/go-sev-guest/verify/testdata"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

// TestARecordedTurinProcessor: there is no public report of one, but there are certificates.
func TestARecordedTurinProcessor(t *testing.T) {
	leaf := fixture.Read(t, "attestation", "snp", "vcek_turin.der")
	e := fixture.Must(ParseEndorsements(slices.Concat(keys.CertPEM(leaf),
		fixture.Read(t, "attestation", "snp", "cert_chain_turin"))))(t)
	now := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	fixture.Check(t, e.verifyChain(Turin, AMD(), now))
	for _, p := range []Product{Milan, Genoa} {
		if e.verifyChain(p, AMD(), now) == nil {
			t.Errorf("a root of %s endorses it", p)
		}
	}
	about := fixture.Must(e.parseLeafExtensions(Turin))(t)
	if len(about.chip) != 8 || about.csp {
		t.Errorf("chip %x", about.chip)
	}
	if got := about.tcb.Levels(Turin); got["fmcSPL"] != about.tcb[0] || len(got) != 5 {
		t.Errorf("levels %v", got)
	}
	t.Logf("TCB %s", about.tcb)
	if _, err := e.parseLeafExtensions(Milan); err == nil {
		t.Error("it is read as a processor of another product")
	}
	fixture.NoError(t, fixture.Err(x509.ParseCertificate(leaf)))
}

// Go-sev-guest has a report of a Milan with its certificate. The signature is valid, but the
// report's version is too old.
func TestGenuineEvidenceOfTheLibrary(t *testing.T) {
	above := fixture.Must(ParseEndorsements(fixture.Read(t, "attestation", "snp", "npm.pem")))(t)
	e := fixture.Must(ParseEndorsements(slices.Concat(keys.CertPEM(testdata.VcekBytes),
		keys.CertPEM(above.Intermediate.Raw), keys.CertPEM(above.Root.Raw))))(t)
	fixture.NoError(t, e.verifyChain(Milan, AMD(), e.Leaf.NotBefore.Add(time.Hour)))
	report := testdata.AttestationBytes[:ReportSize]
	der := fixture.Must(abi.ReportToSignatureDER(report))(t)
	fixture.NoError(t, e.Leaf.CheckSignature(x509.ECDSAWithSHA384, abi.SignedComponent(report),
		der))
	about, err := e.parseLeafExtensions(Milan)
	if err != nil || len(about.chip) != 64 || about.csp {
		t.Errorf("%+v, %v", about, err)
	}
	fixture.Fails(t, fixture.Err(ParseReport(report)), "version is 2", "a report of version 2")
}
