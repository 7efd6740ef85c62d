package dcap_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"concordat/node/attest"
	"concordat/node/attest/dcap"
	"concordat/tests/fixture"
	"concordat/tests/processor"
)

// recordedEvidence reads recorded files below attestation/.
func recordedEvidence(t testing.TB, format attest.Format,
	quote, collateral string) *attest.Evidence {
	t.Helper()
	return &attest.Evidence{
		Format: format, Quote: fixture.Read(t, "attestation", quote),
		Endorsements: fixture.Read(t, "attestation", collateral),
	}
}

func recordedSGX(t testing.TB, i int) *attest.Evidence {
	t.Helper()
	return recordedEvidence(t, attest.FormatSGX, fmt.Sprintf("sgx/quote%d.bin", i),
		fmt.Sprintf("sgx/endorsements%d.bin", i))
}

func newVerifier(t testing.TB, at string, p dcap.Policy) *dcap.Verifier {
	t.Helper()
	now := fixture.Must(time.Parse(time.DateOnly, at))(t)
	return fixture.Must(dcap.New(dcap.Options{Now: func() time.Time { return now }, Policy: p}))(t)
}

func wantRefused(t *testing.T, v attest.Verifier, e *attest.Evidence, why string) {
	t.Helper()
	if c, err := v.Verify(e); !fixture.ErrorContains(err, why) {
		t.Errorf("%+v, %v; want an error with %q", c, err, why)
	}
}

// The evidence that CCF's nodes on SGX left on their ledger. Their collateral is from 2021 and had
// expired when the quotes were made, so a strict verifier refuses it at any time.
func TestRecordedSGX(t *testing.T) {
	strict := map[string]string{
		"2021-05-01": `"Intel SGX PCK Certificate" is not valid before`,
		"2025-06-01": "fetch newer collateral",
		"2026-12-01": "fetch newer collateral",
	}
	debug := 0
	for i := range 6 {
		e := recordedSGX(t, i)
		for at, why := range strict {
			wantRefused(t, newVerifier(t, at, dcap.Policy{Debug: true}), e, why)
		}
		c, err := newVerifier(t, "2025-06-01", dcap.Policy{Expired: true, Debug: true}).
			Verify(e)
		if err != nil {
			t.Errorf("quote %d: %v", i, err)
			continue
		}
		if c.Status != "UpToDate" || c.Expires.Year() != 2021 || c.TCB.CPUID != "00606a000000" ||
			c.Enclave.ProductID != 1 {
			t.Errorf("quote %d: %+v, %+v, %+v", i, c, c.Enclave, c.TCB)
		}
		// The last claim after the quote is the digest of the node's key.
		if key := e.Quote[len(e.Quote)-32:]; !bytes.Equal(c.ReportData[:],
			append(bytes.Clone(key), make([]byte, 32)...)) {
			t.Errorf("quote %d: report data %x, not %x", i, c.ReportData, key)
		}
		if c.Debug {
			debug++
			wantRefused(t, newVerifier(t, "2025-06-01", dcap.Policy{Expired: true}), e,
				"can read the memory")
		}
	}
	if debug == 0 {
		t.Error("no debug enclave among the quotes")
	}
}

// TestRecordedUntrustedChain: the root in it has Intel's key, in an older certificate. Intel did
// not make the certificate between root and leaf.
func TestRecordedUntrustedChain(t *testing.T) {
	e := recordedEvidence(t, attest.FormatSGX, "sgx/untrusted-root-report.bin",
		"sgx/endorsements0.bin")
	wantRefused(t, newVerifier(t, "2025-06-01", dcap.Policy{Expired: true, Debug: true}),
		e,
		`"Intel SGX PCK Certificate" names another issuer than the next one in the chain`)
}

func TestRecordedTDX(t *testing.T) {
	e := recordedEvidence(t, attest.FormatTDX, "tdx/quote_v5.bin", "tdx/quote_v5.collateral.bin")
	wantRefused(t, newVerifier(t, "2026-06-20", dcap.Policy{}), e,
		"the platform is OutOfDate, not UpToDate (INTEL-SA-")
	c := fixture.Must(newVerifier(t, "2026-06-20",
		dcap.Policy{Statuses: []dcap.Status{dcap.OutOfDate}}).Verify(e))(t)
	if c.Status != "OutOfDate" || len(c.Advisories) != 16 ||
		!slices.Contains(c.Advisories, "INTEL-SA-01397") {
		t.Errorf("%s %q", c.Status, c.Advisories)
	}
	e = recordedEvidence(t, attest.FormatTDX, "tdx/quote_v4.bin",
		"tdx/quote_v4.wrong-fmspc-collateral.bin")
	wantRefused(t, newVerifier(t, "2026-06-20", dcap.Policy{
		Statuses: []dcap.Status{dcap.OutOfDate}, Expired: true,
	}), e, "the TCB info is about processors \"90c06f000000\", the quote is by one of 50806f000000")
}

// today is the time at which the minted evidence is verified.
var today = time.Date(2030, 6, 15, 12, 0, 0, 0, time.UTC)

// mint makes evidence, and verifies it.
type mint struct {
	*processor.FakeIntel
	t testing.TB
}

func newMint(t testing.TB, tee dcap.TEE) *mint {
	return &mint{processor.NewIntel(t, tee, today), t}
}

// options returns those that trust the mint's root.
func (m *mint) options() dcap.Options {
	return dcap.Options{Now: func() time.Time { return today }, Root: m.TrustedRoot()}
}

func (m *mint) verify(change func(*dcap.Options), e *attest.Evidence) (*attest.Claims, error) {
	m.t.Helper()
	o := m.options()
	if change != nil {
		change(&o)
	}
	v := fixture.Must(dcap.New(o))(m.t)
	return v.Verify(e)
}

// BenchmarkVerify measures one quote with its collateral, from the bytes to the claims.
func BenchmarkVerify(b *testing.B) {
	for name, c := range map[string]struct {
		v *dcap.Verifier
		e *attest.Evidence
	}{
		"SGX":  {newVerifier(b, "2025-06-01", dcap.Policy{Expired: true}), recordedSGX(b, 1)},
		"TDX5": {newVerifier(b, "2026-06-20", dcap.Policy{Statuses: []dcap.Status{dcap.OutOfDate}}), recordedEvidence(b, attest.FormatTDX, "tdx/quote_v5.bin", "tdx/quote_v5.collateral.bin")},
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				fixture.Must(c.v.Verify(c.e))(b)
			}
		})
	}
}
