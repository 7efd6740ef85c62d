package snp_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"math/big"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
)

// uvmSigner endorses machines with its own certificates.
type uvmSigner struct {
	key   *keys.PrivateKey
	chain []any  // DER, leaf first
	did   string // without the policies
}

var purpose = asn1.ObjectIdentifier{1, 2, 3, 4}

func newSigner(t testing.TB) *uvmSigner {
	t.Helper()
	must := func(err error) {
		fixture.Check(t, err)
	}
	caKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	leafKey, err := keys.Generate(elliptic.P384(), rand.Reader)
	must(err)
	began := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	ca := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "authority"}, NotBefore: began,
		NotAfter: began.AddDate(2, 0, 0),
		IsCA:     true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	caDER, err := x509.CreateCertificate(rand.Reader, ca, ca, caKey.Public(), caKey)
	must(err)
	uri, err := url.Parse("https://example.com/a")
	must(err)
	leaf := &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{
			CommonName: "si:gner", Organization: []string{"Org"},
		}, NotBefore: began.AddDate(1, 0, 0), NotAfter: began.AddDate(1, 6, 0),
		UnknownExtKeyUsage: []asn1.ObjectIdentifier{purpose}, DNSNames: []string{"example.com"},
		EmailAddresses: []string{"a@example.com"}, URIs: []*url.URL{uri},
	}
	leafDER, err := x509.CreateCertificate(rand.Reader, leaf, ca, leafKey.Public(), caKey)
	must(err)
	sum := sha256.Sum256(caDER)
	return &uvmSigner{
		leafKey, []any{leafDER, caDER}, "did:x509:0:sha256:" +
			base64.RawURLEncoding.EncodeToString(sum[:]),
	}
}

func (s *uvmSigner) sign(t testing.TB, header map[any]any, payload []byte) []byte {
	t.Helper()
	protected := fixture.Must(cbor.Marshal(header))(t)
	digest := fixture.Must(cose.ToBeSigned(cose.ES384, protected, payload))(t)
	signature := fixture.Must(s.key.SignRaw(rand.Reader, digest))(t)
	return (&cose.Sign1{
		Protected: protected, Unprotected: []byte{0xa0}, Payload: payload, Signature: signature,
	}).Marshal()
}

// legacyHeader returns the header of older endorsements, claimsHeader that of later ones.
func (s *uvmSigner) legacyHeader(did string) map[any]any {
	return map[any]any{
		1: cose.ES384, 3: "application/json", 33: s.chain, "iss": did, "feed": "feed",
	}
}

func (s *uvmSigner) claimsHeader(did string) map[any]any {
	return map[any]any{
		1: cose.ES384, 33: s.chain, 258: -43, 259: "application/octet-stream",
		15: map[any]any{1: did, 2: "feed", 6: 1600000000, "svn": 104},
	}
}

func TestDIDs(t *testing.T) {
	s := newSigner(t)
	payload := []byte(`{"x-ms-sevsnpvm-launchmeasurement":"0102","x-ms-sevsnpvm-guestsvn":"7"}`)
	for policy, want := range map[string]string{
		"::eku:1.2.3.4":                           "",
		"::eku:1.2.3.5":                           "eku",
		"::eku:1.2.3.4:1.2.3.5":                   "eku",
		"::subject:CN:si%3Agner":                  "",
		"::subject:CN:si%3Agner:O:Org":            "",
		"::subject:2.5.4.10:Org":                  "",
		"::subject:CN:other":                      "subject",
		"::subject:CN:si%3Agner:CN:si%3Agner":     "subject",
		"::subject:CN":                            "subject",
		"::san:dns:example.com":                   "",
		"::san:email:a%40example.com":             "",
		"::san:uri:https%3A%2F%2Fexample.com%2Fa": "",
		"::san:dns:example.org":                   "san",
		"::san:ip:example.com":                    "san",
		"::san:dns":                               "san",
		"::eku:1.2.3.4::san:dns:example.com":      "",
		"::eku:1.2.3.4::san:dns:example.org":      "san",
		"::fulcio-issuer:x":                       "not known here",
		"::eku:%zz":                               "did:x509",
		"":                                        "did:x509",
		"x::eku:1.2.3.4":                          "not above the signer",
		":more::eku:1.2.3.4":                      "did:x509",
		strings.Repeat("::eku:1.2.3.4", 9):        "did:x509",
		"::subject:CN:" + strings.Repeat("long", 1000) + "": "did:x509",
	} {
		c, err := snp.VerifyUVM(s.sign(t, s.legacyHeader(s.did+policy), payload), []byte{1, 2})
		fixture.FailsOrNoError(t, err, want, policy)
		if err == nil && (c.SVN != "7" || c.Feed != "feed" || c.DID != s.did+policy) {
			t.Errorf("%s: %+v", policy, c)
		}
	}
	for _, did := range []string{
		"did:x509:1" + s.did[10:], strings.Replace(s.did, "sha256", "md5", 1), "did:web:0:sha256:x",
	} {
		if _, err := snp.VerifyUVM(s.sign(t, s.legacyHeader(did+"::eku:1.2.3.4"), payload),
			[]byte{1, 2}); err == nil {
			t.Errorf("%s is an issuer", did)
		}
	}
}

func TestLegacyAndNewUVMHeaders(t *testing.T) {
	s := newSigner(t)
	did := s.did + "::eku:1.2.3.4"
	c, err := snp.VerifyUVM(s.sign(t, s.claimsHeader(did), []byte{1, 2}), []byte{1, 2})
	if err != nil || c.SVN != "104" || c.Feed != "feed" || c.DID != did {
		t.Fatalf("%+v, %v", c, err)
	}
	if _, err := snp.VerifyUVM(s.sign(t, s.claimsHeader(did), []byte{1, 3}),
		[]byte{1, 2}); err == nil {
		t.Error("a newer endorsement of another machine is accepted")
	}
	if _, err := snp.VerifyUVM(s.sign(t, s.claimsHeader(did), nil), nil); err == nil {
		t.Error("an endorsement of nothing is accepted")
	}
	for name, change := range map[string]func(h map[any]any){
		"no version": func(h map[any]any) { h[15] = map[any]any{1: did, 2: "feed"} },
		"negative version": func(h map[any]any) {
			h[15] = map[any]any{1: did, 2: "feed", "svn": -1}
		},
		"no feed":          func(h map[any]any) { h[15] = map[any]any{1: did, "svn": 1} },
		"other content":    func(h map[any]any) { h[259] = "text/plain" },
		"no certificates":  func(h map[any]any) { delete(h, 33) },
		"only the leaf":    func(h map[any]any) { h[33] = s.chain[0] },
		"in another order": func(h map[any]any) { h[33] = []any{s.chain[1], s.chain[0]} },
		"one twice": func(h map[any]any) {
			h[33] = []any{s.chain[0], s.chain[1], s.chain[1]}
		},
		"no certificate":    func(h map[any]any) { h[33] = []any{s.chain[0], []byte("x")} },
		"a number in there": func(h map[any]any) { h[33] = []any{s.chain[0], 1} },
		"another algorithm": func(h map[any]any) { h[1] = cose.ES256 },
		"RSA's algorithm":   func(h map[any]any) { h[1] = cose.PS384 },
	} {
		h := s.claimsHeader(did)
		change(h)
		if _, err := snp.VerifyUVM(s.sign(t, h, []byte{1, 2}), []byte{1, 2}); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestPayloads(t *testing.T) {
	s := newSigner(t)
	for payload, ok := range map[string]bool{
		`{"x-ms-sevsnpvm-launchmeasurement":"0102","x-ms-sevsnpvm-guestsvn":7}`:    true,
		`{"x-ms-sevsnpvm-launchmeasurement":"0102","x-ms-sevsnpvm-guestsvn":"x"}`:  false,
		`{"x-ms-sevsnpvm-launchmeasurement":"0102","x-ms-sevsnpvm-guestsvn":-7}`:   false,
		`{"x-ms-sevsnpvm-launchmeasurement":"0102","x-ms-sevsnpvm-guestsvn":7.5}`:  false,
		`{"x-ms-sevsnpvm-launchmeasurement":"0102","x-ms-sevsnpvm-guestsvn":null}`: false,
		`{"x-ms-sevsnpvm-launchmeasurement":"0102"}`:                               false,
		`{"x-ms-sevsnpvm-launchmeasurement":"010","x-ms-sevsnpvm-guestsvn":7}`:     false,
		`{"x-ms-sevsnpvm-guestsvn":7}`:                                             false,
		`[]`:                                                                       false,
		``:                                                                         false,
	} {
		_, err := snp.VerifyUVM(s.sign(t, s.legacyHeader(s.did+"::eku:1.2.3.4"), []byte(payload)),
			[]byte{1, 2})
		fixture.Equal(t, ok, err == nil, payload, err)
	}
}
