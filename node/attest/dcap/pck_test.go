package dcap

import (
	"bytes"
	"crypto/x509"
	"slices"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

// recordedChain returns the chain of certificates of a recorded quote.
func recordedChain(t testing.TB, name string) []byte {
	t.Helper()
	b := fixture.Read(t, "attestation", name)
	end := []byte("-----END CERTIFICATE-----\n")
	return b[bytes.Index(b, []byte("-----BEGIN")) : bytes.LastIndex(b, end)+len(end)]
}

func TestRecordedChain(t *testing.T) {
	text := recordedChain(t, "sgx/quote0.bin")
	c := fixture.Must(ParseChain(text))(t)
	fixture.NoError(t, c.Verify(Intel, time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC),
		SignatureCache{}))
	if want := time.Date(2031, 4, 6, 17, 9, 1, 0, time.UTC); !c.NotAfter().Equal(want) {
		t.Errorf("ends at %v, not at %v", c.NotAfter(), want)
	}
	p, err := ParsePlatform(c.Leaf())
	if err != nil || p.FMSPC != [6]byte{0x00, 0x60, 0x6a} || p.PCESVN != 13 ||
		p.Components != [16]uint8{14, 14, 3, 3, 255, 255, 1} {
		t.Errorf("%+v, %v", p, err)
	}
	fixture.Returns(Authority(c.Leaf()))(t, "platform")
	if _, err := ParsePlatform(c.Issuer()); err == nil {
		t.Error("an authority is a platform")
	}
	for _, at := range []int{2024, 2032} {
		fixture.Fails(t, c.Verify(Intel, time.Date(at, 1, 1, 0, 0, 0, 0, time.UTC),
			SignatureCache{}),
			fixture.AnyError, "valid in", at)
	}
}

// A text of certificates may have no other content.
func TestStrictPEM(t *testing.T) {
	text := recordedChain(t, "sgx/quote0.bin")
	end := []byte("-----END CERTIFICATE-----\n")
	for name, c := range map[string]struct {
		text []byte
		ok   bool
	}{
		"as it is":               {text, true},
		"with a zero":            {append(bytes.Clone(text), 0), true},
		"with line ends of DOS":  {bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n")), true},
		"without the last":       {bytes.TrimSuffix(text, []byte("\n")), true},
		"with two zeros":         {append(bytes.Clone(text), 0, 0), false},
		"with a word before":     {append([]byte("word\n"), text...), false},
		"with a word between":    {bytes.Replace(text, end, append(bytes.Clone(end), "word\n"...), 1), false},
		"with a word behind":     {append(bytes.Clone(text), "word"...), false},
		"with a header":          {bytes.Replace(text, []byte("CERTIFICATE-----\n"), []byte("CERTIFICATE-----\na: b\n\n"), 1), false},
		"with a certificate too": {append(bytes.Clone(text), text[:bytes.Index(text, end)+len(end)]...), false},
		"one alone":              {text[:bytes.Index(text, end)+len(end)], false},
		"nothing":                {nil, false},
		"too long":               {append(bytes.Clone(text), bytes.Repeat([]byte("\n"), MaxText)...), false},
	} {
		if _, err := ParseChain(c.text); c.ok != (err == nil) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzParseChain(f *testing.F) {
	f.Add([]byte("-----BEGIN CERTIFICATE-----\nMA==\n-----END CERTIFICATE-----\n"))
	quote, _ := Mint(f, SGX)
	f.Add(mintedChain(f, quote))
	if len(fixture.Optional(f, "attestation/sgx")) > 0 {
		f.Add(recordedChain(f, "sgx/quote0.bin"))
		f.Add(recordedChain(f, "sgx/untrusted-root-report.bin"))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := ParseChain(b)
		if err != nil {
			return
		}
		_ = c.Verify(Intel, time.Unix(1735689600, 0), SignatureCache{})
		_, _ = ParsePlatform(c.Leaf())
		var text []byte
		for _, cert := range c {
			text = append(text, keys.CertPEM(cert.Raw)...)
		}
		if again, err := ParseChain(text); err != nil ||
			!slices.EqualFunc(again, c, (*x509.Certificate).Equal) {
			t.Errorf("does not come back: %v", err)
		}
	})
}

func FuzzParseCRL(f *testing.F) {
	f.Add([]byte("3003020100"))
	f.Add([]byte("-----BEGIN X509 CRL-----\nMA==\n-----END X509 CRL-----\n"))
	quote, minted := Mint(f, SGX)
	f.Add(minted.PCKCRL)
	chain := mintedChain(f, quote)
	for _, path := range fixture.Optional(f, "attestation/sgx/endorsements0.bin") {
		set := fixture.File(f, path)
		begin, end := []byte("-----BEGIN X509 CRL-----"), []byte("-----END X509 CRL-----\n")
		f.Add(set[bytes.Index(set, begin) : bytes.Index(set, end)+len(end)])
		chain = recordedChain(f, "sgx/quote0.bin")
	}
	c := fixture.Must(ParseChain(chain))(f)
	f.Fuzz(func(t *testing.T, b []byte) {
		l, err := ParseCRL(b)
		if err != nil {
			return
		}
		_ = l.CheckNotRevoked(c.Leaf())
		if l.VerifyIssuer(c.Issuer()) == nil && l.Issuer.String() != c.Issuer().Subject.String() {
			t.Error("signed by an authority that is not its issuer")
		}
	})
}
