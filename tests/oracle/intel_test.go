package oracle

import (
	"bytes"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	fake "github.com/google/go-tdx-guest/testing"
	"github.com/google/go-tdx-guest/testing/testdata"
	"github.com/google/go-tdx-guest/verify"
	"github.com/oasisprotocol/oasis-core/go/common/sgx/pcs"

	"concordat/node/attest/dcap"
	"concordat/tests/fixture"
)

// verifier returns an error unless a quote is good, by the documents in the set.
type verifier func(q []byte, set *dcap.Collateral) error

// byOasis verifies with oasis-core, which reads no lists of revoked certificates.
func byOasis(at int64) verifier {
	return func(q []byte, set *dcap.Collateral) error {
		b := pcs.QuoteBundle{Quote: q, TCB: pcs.TCBBundle{Certificates: set.TCBInfoChain}}
		if err := json.Unmarshal(set.TCBInfo, &b.TCB.TCBInfo); err != nil {
			return err
		}
		if err := json.Unmarshal(set.QEIdentity, &b.TCB.QEIdentity); err != nil {
			return err
		}
		policy := &pcs.QuotePolicy{
			TCBValidityPeriod: 30, MinTCBEvaluationDataNumber: 12, TDX: &pcs.TdxQuotePolicy{},
		}
		_, err := b.Verify(policy, time.Unix(at, 0))
		return err
	}
}

// byGoogle verifies with go-tdx-guest, which knows only TDX of version 4. Its lists had expired.
func byGoogle(at int64, fmspc string) verifier {
	return func(q []byte, set *dcap.Collateral) error {
		const service = "https://api.trustedservices.intel.com/tdx/certification/v4/"
		from := map[string]fake.HTTPResponse{
			service + "qe/identity":        {Header: fake.QeIdentityHeader, Body: set.QEIdentity},
			service + "tcb?fmspc=" + fmspc: {Header: fake.TcbInfoHeader, Body: set.TCBInfo},
		}
		return verify.RawTdxQuote(q, &verify.Options{
			GetCollateral: true, Getter: &fake.Getter{Responses: from}, Now: time.Unix(at, 0),
		})
	}
}

// sample is genuine evidence from the modules, with the other verifiers that can check it.
type sample struct {
	name           string
	tee            dcap.TEE
	quote          []byte
	info, identity string
	at             int64  // the time for which oasis's own tests verify it
	now            int64  // our time: not before the lists were made
	refusal        string // our error if it is not good; the others refuse it too
	others         map[string]verifier
}

func samples(t testing.TB) []sample {
	const sgx, tdx, old = 1671497404, 1725263032, 1687091776
	return []sample{
		{
			name: "SGX", quote: fromOasis(t, "quote_v3_ecdsa_p256_pck_chain.bin"),
			info:     "tcb_info_v3_fmspc_00606A000000.json",
			identity: "qe_identity_v2.json", at: sgx, now: old,
			others: map[string]verifier{"oasis-core": byOasis(sgx)},
		},
		{
			name: "TDX", tee: dcap.TDX, quote: fromOasis(t, "quote_v4_tdx_ecdsa_p256.bin"),
			info:     "tcb_info_v3_tdx_fmspc_C0806F000000.json",
			identity: "qe_identity_v2_tdx2.json", at: tdx, now: tdx,
			others: map[string]verifier{
				"oasis-core": byOasis(tdx), "go-tdx-guest": byGoogle(tdx, "c0806f000000"),
			},
		},
		{
			name: "TDX, older than all levels", tee: dcap.TDX,
			quote:    fromOasis(t, "quote_v4_tdx_ecdsa_p256_out_of_date.bin"),
			info:     "tcb_info_v3_tdx_fmspc_50806F000000.json",
			identity: "qe_identity_v2_tdx.json", at: old, now: old,
			refusal: "the platform is older than any that Intel knows",
			others: map[string]verifier{
				"oasis-core": byOasis(old), "go-tdx-guest": byGoogle(old, "50806f000000"),
			},
		},
		{
			name: "SGX without certificates", quote: fromOasis(t, "quote_v3_ecdsa_p256_eppid.bin"),
			info:     "tcb_info_v3_fmspc_00606A000000.json",
			identity: "qe_identity_v2.json", at: sgx, now: old,
			refusal: "does not carry the certificates of the processor's key",
			others:  map[string]verifier{"oasis-core": byOasis(sgx)},
		},
	}
}

func TestGenuineEvidence(t *testing.T) {
	for _, s := range samples(t) {
		set := assembleCollateral(t, s.info, s.identity)
		c, err := ourVerifier(t, s.now)(s.tee, s.quote, set)
		if s.refusal == "" && err != nil || s.refusal != "" && !fixture.ErrorContains(err,
			s.refusal) {
			t.Errorf("%s: %+v, %v; want an error with %q", s.name, c, err, s.refusal)
		}
		for who, verify := range s.others {
			if err := verify(s.quote, set); (err == nil) != (s.refusal == "") {
				t.Errorf("%s: %s says %v", s.name, who, err)
			}
		}
		switch s.name {
		case "SGX":
			if c.Status != "SWHardeningNeeded" ||
				!slices.Equal(c.Advisories, []string{"INTEL-SA-00615", "INTEL-SA-00657"}) {
				t.Errorf("%s: %+v", s.name, c)
			}
		case "TDX":
			if c.Status != "UpToDate" || len(c.Advisories) > 0 {
				t.Errorf("%s: %+v", s.name, c)
			}
		}
	}
}

// A guest leaves zeros after the quote in its buffer. go-tdx-guest accepts any bytes there,
// although no signature covers them.
func TestTrailingBytesAfterQuote(t *testing.T) {
	const at = 1727740800
	set := assembleCollateral(t, "tcb_info_v3_tdx_fmspc_C0806F000000.json",
		"qe_identity_v2_tdx2.json")
	if _, err := ourVerifier(t, at)(dcap.TDX, fromOasis(t, "quote_v4_tdx_ecdsa_p256_trailing.bin"),
		set); err != nil {
		t.Errorf("zeros behind a quote: %v", err)
	}
	end := bytes.Index(testdata.RawQuote, []byte("\nextra bytes"))
	if end < 0 {
		t.Fatal("go-tdx-guest's quote is another now")
	}
	if _, err := dcap.ParseQuote(testdata.RawQuote); err == nil {
		t.Error("text behind a quote is accepted")
	}
	// Its own collateral has no level for it, as its own tests show too.
	set.TCBInfo, set.QEIdentity = testdata.TcbInfoBody, testdata.QeIdentityBody
	_, err := ourVerifier(t, 1688169600)(dcap.TDX, testdata.RawQuote[:end], set)
	if !fixture.ErrorContains(err, "older than any") {
		t.Errorf("go-tdx-guest's quote: %v", err)
	}
	fixture.Fails(t, byGoogle(1688169600, "50806f000000")(testdata.RawQuote, set),
		"no matching TCB level", "go-tdx-guest on its own quote")
}

// TestWithoutRevocationLists: only our verifier demands to know which processors were revoked.
func TestWithoutRevocationLists(t *testing.T) {
	for _, s := range samples(t)[:2] {
		set := assembleCollateral(t, s.info, s.identity)
		set.PCKCRL = nil
		if _, err := ourVerifier(t, s.now)(s.tee, s.quote, set); !fixture.ErrorContains(err,
			"lacks the list of revoked processors") {
			t.Errorf("%s: %v", s.name, err)
		}
		for who, verify := range s.others {
			if err := verify(s.quote, set); err != nil {
				t.Errorf("%s: %s minds as well now: %v", s.name, who, err)
			}
		}
	}
}

// TestAnotherSigner: oasis-core accepts its documents also with the certificates of an authority
// that is below the same root, but signs processors and not documents.
func TestAnotherSigner(t *testing.T) {
	s := samples(t)[0]
	set := assembleCollateral(t, s.info, s.identity)
	set.TCBInfoChain = fromOasis(t, "tcb_info_v3_fmspc_00606A000000_certs_bad.pem")
	if _, err := ourVerifier(t, s.now)(s.tee, s.quote, set); !fixture.ErrorContains(err,
		"may not sign what is said about platforms") {
		t.Errorf("we say %v", err)
	}
	fixture.Fails(t, byOasis(s.at)(s.quote, set), "", "oasis-core accepts it")
}

// Changes one bit at a time, in quotes and in documents. We refuse each change, and so do the
// others, except for the known differences.
func TestFlippedBitsAreRefused(t *testing.T) {
	const rounds = 300
	random := rand.New(rand.NewPCG(1, 2))
	for _, s := range samples(t)[:2] {
		verify, set := ourVerifier(t, s.now), assembleCollateral(t, s.info, s.identity)
		for _, part := range []struct {
			name string
			b    *[]byte
		}{{"quote", &s.quote}, {"TCB info", &set.TCBInfo}, {"identity", &set.QEIdentity}} {
			b := bytes.Clone(*part.b)
			*part.b = b
			for range rounds {
				i, bit := random.IntN(len(b)), byte(1)<<random.IntN(8)
				b[i] ^= bit
				if _, err := verify(s.tee, s.quote, set); err == nil {
					t.Errorf("%s: byte %d of the %s is changed, and we accept it",
						s.name, i, part.name)
				}
				for who, verify := range s.others {
					if verify(s.quote, set) == nil && !isIgnoredByOthers(part.name, b, i, bit) {
						t.Errorf("%s: %s accepts a change of byte %d of the %s: who is right?",
							s.name, who, i, part.name)
					}
				}
				b[i] ^= bit
			}
		}
	}
}

// isIgnoredByOthers reports whether others are known to accept a change: the case of a letter in a
// document, and the zero after the certificates in a quote.
func isIgnoredByOthers(part string, b []byte, i int, bit byte) bool {
	if part == "quote" {
		return i == len(b)-1
	}
	letter := b[i] | 0x20
	return bit == 0x20 && 'a' <= letter && letter <= 'z'
}

// Compares the cost of one verification.
func BenchmarkVerify(b *testing.B) {
	for _, s := range samples(b)[:2] {
		set, verify := assembleCollateral(b, s.info, s.identity), ourVerifier(b, s.now)
		all := map[string]verifier{"concordat": func(q []byte, set *dcap.Collateral) error {
			_, err := verify(s.tee, q, set)
			return err
		}}
		maps.Copy(all, s.others)
		for who, verify := range all {
			b.Run(s.name+"/"+who, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if err := verify(s.quote, set); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
