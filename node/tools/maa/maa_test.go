package maa_test

import (
	"crypto"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/hex"
	"maps"
	"math/big"
	"strings"
	"testing"
	"time"

	"concordat/node/attest"
	"concordat/node/tools/maa"
	"concordat/tests/fixture"
)

// There is no public token of Azure's. This issuer writes them as Azure documents them.

const issuer = "https://test.attest.example"

var now = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)

func clock() time.Time { return now }

type provider struct {
	key *rsa.PrivateKey
	der []byte
}

func newProvider(t testing.TB) *provider {
	t.Helper()
	key := fixture.Must(rsa.GenerateKey(rand.Reader, 2048))(t)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: issuer},
		NotBefore: now.AddDate(0, -1, 0), NotAfter: now.AddDate(1, 0, 0),
	}
	der := fixture.Must(x509.CreateCertificate(rand.Reader, template, template,
		key.Public(), key))(t)
	return &provider{key, der}
}

func (p *provider) jwks(t testing.TB, kid string) []byte {
	return fixture.Encode(t, map[string]any{"keys": []any{map[string]any{
		"kty": "RSA", "kid": kid, "x5c": []string{base64.StdEncoding.EncodeToString(p.der)},
	}}})
}

func (p *provider) keys(t testing.TB) maa.Keys {
	t.Helper()
	return fixture.Must(maa.ParseKeys(p.jwks(t, "k1")))(t)
}

type object = map[string]any

func unsigned(t testing.TB, header, claims any) string {
	b64 := base64.RawURLEncoding.EncodeToString
	return b64(fixture.Encode(t, header)) + "." + b64(fixture.Encode(t, claims))
}

func (p *provider) token(t testing.TB, header, claims any) string {
	t.Helper()
	in := unsigned(t, header, claims)
	digest := sha256.Sum256([]byte(in))
	s := fixture.Must(rsa.SignPKCS1v15(nil, p.key, crypto.SHA256, digest[:]))(t)
	return in + "." + base64.RawURLEncoding.EncodeToString(s)
}

var good = object{"alg": "RS256", "kid": "k1", "typ": "JWT", "jku": "https://evil.example/certs"}

func common(more object) object {
	c := object{
		"iss": issuer, "exp": now.Add(time.Hour).Unix(), "nbf": now.Unix(),
		"iat": now.Unix(), "x-ms-ver": "1.0",
	}
	maps.Copy(c, more)
	return c
}

func sgx() object {
	return common(object{
		"x-ms-attestation-type": "sgx", "x-ms-sgx-is-debuggable": false,
		"x-ms-sgx-mrenclave": strings.Repeat("ab", 32),
		"x-ms-sgx-mrsigner":  strings.Repeat("cd", 32), "x-ms-sgx-product-id": 1, "x-ms-sgx-svn": 2,
		"x-ms-sgx-ehd": base64.RawURLEncoding.EncodeToString([]byte("key")),
	})
}

func snp() object {
	key := attest.BindKey([]byte("key"))
	return common(object{
		"x-ms-attestation-type": "sevsnpvm", "x-ms-compliance-status": "azure-compliant-uvm",
		"x-ms-sevsnpvm-is-debuggable":     false,
		"x-ms-sevsnpvm-migration-allowed": false,
		"x-ms-sevsnpvm-launchmeasurement": strings.Repeat("ab", 48),
		"x-ms-sevsnpvm-hostdata":          strings.Repeat("ef", 32),
		"x-ms-sevsnpvm-reportdata":        hex.EncodeToString(key[:]) + strings.Repeat("00", 32),
	})
}

func verifier(keys maa.Keys) *maa.Verifier {
	return &maa.Verifier{Now: clock, Issuer: issuer, Keys: keys.Find}
}

func check(v *maa.Verifier, token string) (*attest.Claims, error) {
	return v.Verify(&attest.Evidence{Format: attest.FormatMAA, Quote: []byte(token)})
}

func TestTokensOfBothPlatforms(t *testing.T) {
	p := newProvider(t)
	v := verifier(p.keys(t))
	c := fixture.Must(check(v, p.token(t, good, sgx())))(t)
	if c.Format != attest.FormatMAA || c.Measurement != strings.Repeat("ab", 32) ||
		!c.BoundTo([]byte("key")) ||
		*c.Enclave != (attest.EnclaveClaims{
			Signer: strings.Repeat("cd", 32), ProductID: 1, SVN: 2,
		}) || !c.Expires.Equal(now.Add(time.Hour)) {
		t.Errorf("%+v %+v", c, c.Enclave)
	}
	c = fixture.Must(check(v, p.token(t, good, snp())))(t)
	if c.Measurement != strings.Repeat("ab", 48) || c.HostData != strings.Repeat("ef", 32) ||
		!c.BoundTo([]byte("key")) || c.Status != "azure-compliant-uvm" || c.Enclave != nil {
		t.Errorf("%+v", c)
	}
}

func TestOnlyTheProvidersSignatureCounts(t *testing.T) {
	p, thief := newProvider(t), newProvider(t)
	v := verifier(p.keys(t))
	valid := p.token(t, good, snp())
	parts := strings.Split(valid, ".")
	header := func(more object) object { h := maps.Clone(good); maps.Copy(h, more); return h }
	mac := func() string {
		in := unsigned(t, header(object{"alg": "HS256"}), snp())
		h := hmac.New(sha256.New, p.der)
		h.Write([]byte(in))
		return in + "." + base64.RawURLEncoding.EncodeToString(h.Sum(nil))
	}
	stolen := base64.StdEncoding.EncodeToString(thief.der)
	for name, token := range map[string]string{
		"none":              unsigned(t, header(object{"alg": "none"}), snp()) + ".",
		"None":              unsigned(t, header(object{"alg": "None"}), snp()) + ".",
		"no algorithm":      p.token(t, object{"kid": "k1"}, snp()),
		"no signature":      parts[0] + "." + parts[1] + ".",
		"two parts":         parts[0] + "." + parts[1],
		"four parts":        valid + ".x",
		"HMAC with the key": mac(),
		"RS512 by name":     p.token(t, header(object{"alg": "RS512"}), snp()),
		"another's key":     thief.token(t, good, snp()),
		"a key of its own": thief.token(t,
			header(object{"x5c": []string{stolen}, "jwk": object{}}), snp()),
		"an unknown key": thief.token(t, header(object{"kid": "k2"}), snp()),
		"no key named":   p.token(t, header(object{"kid": ""}), snp()),
		"critical extensions": p.token(t,
			header(object{"crit": []string{"b64"}, "b64": false}), snp()),
		"claims of another one": parts[0] + "." +
			strings.Split(p.token(t, good, sgx()), ".")[1] + "." + parts[2],
		"stray bits in the last": valid[:len(valid)-1] + "B",
		"nothing":                "",
		"endless":                strings.Repeat("a", 1<<20),
	} {
		if c, err := check(v, token); err == nil || len(err.Error()) > 200 {
			t.Errorf("%s: %+v, %v", name, c, err)
		}
	}
	brought := &attest.Evidence{
		Format: attest.FormatMAA, Quote: []byte(thief.token(t, good, snp())),
		Endorsements: thief.jwks(t, "k1"),
	}
	if _, err := v.Verify(brought); err == nil {
		t.Error("keys that the evidence brings are believed")
	}
}

func TestClaimsThatAreRefused(t *testing.T) {
	p := newProvider(t)
	for name, c := range map[string]struct {
		claims object
		change object
		want   string // "" for accepted
	}{
		"expired":                 {snp(), object{"exp": now.Unix()}, "expired"},
		"no end":                  {snp(), object{"exp": nil}, "expired"},
		"a clock that is ahead":   {snp(), object{"nbf": now.Add(30 * time.Second).Unix()}, ""},
		"from later":              {snp(), object{"nbf": now.Add(time.Hour).Unix()}, "not valid yet"},
		"another provider":        {snp(), object{"iss": "https://other.example"}, "another provider"},
		"with a slash at the end": {snp(), object{"iss": issuer + "/"}, ""},
		"a TDX machine":           {snp(), object{"x-ms-attestation-type": "tdxvm"}, "the machine's own quote"},
		"a plain virtual machine": {snp(), object{"x-ms-attestation-type": "azurevm"}, "neither"},
		"debugging SNP":           {snp(), object{"x-ms-sevsnpvm-is-debuggable": true}, "debug"},
		"debugging SGX":           {sgx(), object{"x-ms-sgx-is-debuggable": true}, "debug"},
		"another name, folded": {sgx(), object{
			"x-ms-sgx-is-debuggable": true, "x-m\u017f-sgx-is-debuggable": false,
		}, "debug"},
		"debugging not said":   {sgx(), object{"x-ms-sgx-is-debuggable": nil}, "lacks claims"},
		"migration":            {snp(), object{"x-ms-sevsnpvm-migration-allowed": true}, "migration"},
		"migration not said":   {snp(), object{"x-ms-sevsnpvm-migration-allowed": nil}, "lacks claims"},
		"a short measurement":  {snp(), object{"x-ms-sevsnpvm-launchmeasurement": "ab"}, "lacks claims"},
		"upper case":           {snp(), object{"x-ms-sevsnpvm-hostdata": strings.Repeat("EF", 32)}, "lacks claims"},
		"half the report data": {snp(), object{"x-ms-sevsnpvm-reportdata": strings.Repeat("00", 32)}, "report data"},
		"no report data":       {sgx(), object{"x-ms-sgx-ehd": nil}, "lacks claims"},
		"whole report data":    {sgx(), object{"x-ms-sgx-report-data": strings.Repeat("01", 64)}, ""},
		"a text for a number":  {sgx(), object{"x-ms-sgx-svn": "2"}, "JSON"},
	} {
		maps.Copy(c.claims, c.change)
		_, err := check(verifier(p.keys(t)), p.token(t, good, c.claims))
		fixture.Verdict(t, err, c.want, name)
	}
	v := verifier(p.keys(t))
	v.AllowDebug = true
	claims := snp()
	claims["x-ms-sevsnpvm-is-debuggable"] = true
	if c, err := check(v, p.token(t, good, claims)); err != nil || !c.Debug {
		t.Errorf("allowed debugging: %+v, %v", c, err)
	}
	v.Now = func() time.Time { return now.AddDate(2, 0, 0) }
	claims["exp"] = now.AddDate(3, 0, 0).Unix()
	fixture.Fails(t, fixture.Err(check(v, p.token(t, good, claims))),
		"key has expired or is not valid yet", "a key that ended")
}

func TestKeySetsThatAreRefused(t *testing.T) {
	p := newProvider(t)
	key := func(more string) string {
		return `{"kty":"RSA","kid":"a","x5c":["` +
			base64.StdEncoding.EncodeToString(p.der) + `"]` + more + `}`
	}
	for in, ok := range map[string]bool{
		`{"keys":[` + key("") + `]}`:                                true,
		`{"keys":[{"kty":"EC","kid":"b"},` + key(`,"n":"x"`) + `]}`: true,
		`{"keys":[` + key("") + `,` + key("") + `]}`:                false,
		`{"keys":[]}`: false,
		`{"keys":[{"kty":"RSA","kid":"a","n":"AQAB","e":"AQAB"}]}`: false,
		`{"keys":[{"kty":"RSA","kid":"a","x5c":["!"]}]}`:           false,
		`{"keys":[{"kty":"RSA","kid":"a","x5c":["AAAA"]}]}`:        false,
		`[]`: false,
		`{"keys":[` + strings.Repeat(`{},`, 64) + key("") + `]}`:    false,
		`{"keys":[` + key("") + `]}` + strings.Repeat(" ", 1<<20+1): false,
	} {
		if _, err := maa.ParseKeys([]byte(in)); ok != (err == nil) {
			t.Errorf("%.80s: %v", in, err)
		}
	}
}

func FuzzVerify(f *testing.F) {
	p := newProvider(f)
	v := verifier(p.keys(f))
	f.Add(p.token(f, good, snp()))
	f.Add(p.token(f, good, sgx()))
	f.Fuzz(func(t *testing.T, token string) {
		if c, err := check(v, token); err == nil && !c.BoundTo([]byte("key")) {
			t.Errorf("%+v", c)
		}
	})
}

func FuzzKeys(f *testing.F) {
	f.Add(newProvider(f).jwks(f, "a"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if k, err := maa.ParseKeys(b); err == nil && len(k) == 0 {
			t.Error("a set without keys")
		}
	})
}

func BenchmarkVerify(b *testing.B) {
	p := newProvider(b)
	v, token := verifier(p.keys(b)), p.token(b, good, snp())
	for b.Loop() {
		fixture.Must(check(v, token))(b)
	}
}
