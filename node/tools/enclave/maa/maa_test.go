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

	"concordat/ledger/firmware"
	"concordat/node/attest"
	"concordat/node/tools/enclave/maa"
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

var validHeader = object{
	"alg": "RS256", "kid": "k1", "typ": "JWT", "jku": "https://evil.example/certs",
}

func commonClaims(more object) object {
	c := object{
		"iss": issuer, "exp": now.Add(time.Hour).Unix(), "nbf": now.Unix(),
		"iat": now.Unix(), "x-ms-ver": "1.0",
	}
	maps.Copy(c, more)
	return c
}

func sgxClaims() object {
	return commonClaims(object{
		"x-ms-attestation-type": "sgx", "x-ms-sgx-is-debuggable": false,
		"x-ms-sgx-mrenclave": strings.Repeat("ab", 32),
		"x-ms-sgx-mrsigner":  strings.Repeat("cd", 32), "x-ms-sgx-product-id": 1, "x-ms-sgx-svn": 2,
		"x-ms-sgx-ehd": base64.RawURLEncoding.EncodeToString([]byte("key")),
	})
}

func snpClaims() object {
	key := attest.BindKey([]byte("key"))
	return commonClaims(object{
		"x-ms-attestation-type": "sevsnpvm", "x-ms-compliance-status": "azure-compliant-uvm",
		"x-ms-sevsnpvm-is-debuggable":     false,
		"x-ms-sevsnpvm-migration-allowed": false,
		"x-ms-sevsnpvm-launchmeasurement": strings.Repeat("ab", 48),
		"x-ms-sevsnpvm-hostdata":          strings.Repeat("ef", 32),
		"x-ms-sevsnpvm-reportdata":        hex.EncodeToString(key[:]) + strings.Repeat("00", 32),
	})
}

func newVerifier(keys maa.Keys) *maa.Verifier {
	return &maa.Verifier{Now: clock, Issuer: issuer, Keys: keys.Find}
}

func verifyToken(v *maa.Verifier, token string) (*attest.Claims, error) {
	return v.Verify(&attest.Evidence{Format: attest.FormatMAA, Quote: []byte(token)})
}

func TestTokensOfBothPlatforms(t *testing.T) {
	p := newProvider(t)
	v := newVerifier(p.keys(t))
	c := fixture.Must(verifyToken(v, p.token(t, validHeader, sgxClaims())))(t)
	if c.Format != attest.FormatMAA || c.Measurement != strings.Repeat("ab", 32) ||
		!c.BoundTo([]byte("key")) ||
		*c.Enclave != (attest.EnclaveClaims{
			Signer: strings.Repeat("cd", 32), ProductID: 1, SVN: 2,
		}) || !c.Expires.Equal(now.Add(time.Hour)) {
		t.Errorf("%+v %+v", c, c.Enclave)
	}
	c = fixture.Must(verifyToken(v, p.token(t, validHeader, snpClaims())))(t)
	if c.Measurement != strings.Repeat("ab", 48) || c.HostData != strings.Repeat("ef", 32) ||
		!c.BoundTo([]byte("key")) || c.Status != "azure-compliant-uvm" || c.Enclave != nil {
		t.Errorf("%+v", c)
	}
}

func TestTokensAboutFirmwareAlone(t *testing.T) {
	p := newProvider(t)
	v := newVerifier(p.keys(t))
	google, mark := fixture.Read(t, "clouds", "google-snp", "report.bin"), firmware.Mark()
	for claim, value := range map[string]string{
		"launchmeasurement": hex.EncodeToString(google[0x90:][:48]),
		"reportdata":        strings.Repeat("00", 32) + hex.EncodeToString(mark[:]),
		"idkeydigest":       firmware.AzureIDKey,
		"hostdata":          strings.Repeat("00", 32),
	} {
		claims := snpClaims()
		claims["x-ms-sevsnpvm-"+claim] = value
		c := fixture.Must(verifyToken(v, p.token(t, validHeader, claims)))(t)
		fixture.Equal(t, c.FirmwareOnly, claim != "hostdata", claim)
	}
}

func TestOnlyTheProvidersSignatureCounts(t *testing.T) {
	p, thief := newProvider(t), newProvider(t)
	v := newVerifier(p.keys(t))
	valid := p.token(t, validHeader, snpClaims())
	parts := strings.Split(valid, ".")
	header := func(more object) object {
		h := maps.Clone(validHeader)
		maps.Copy(h, more)
		return h
	}
	mac := func() string {
		in := unsigned(t, header(object{"alg": "HS256"}), snpClaims())
		h := hmac.New(sha256.New, p.der)
		h.Write([]byte(in))
		return in + "." + base64.RawURLEncoding.EncodeToString(h.Sum(nil))
	}
	stolen := base64.StdEncoding.EncodeToString(thief.der)
	for name, token := range map[string]string{
		"none":              unsigned(t, header(object{"alg": "none"}), snpClaims()) + ".",
		"None":              unsigned(t, header(object{"alg": "None"}), snpClaims()) + ".",
		"no algorithm":      p.token(t, object{"kid": "k1"}, snpClaims()),
		"no signature":      parts[0] + "." + parts[1] + ".",
		"two parts":         parts[0] + "." + parts[1],
		"four parts":        valid + ".x",
		"HMAC with the key": mac(),
		"RS512 by name":     p.token(t, header(object{"alg": "RS512"}), snpClaims()),
		"another's key":     thief.token(t, validHeader, snpClaims()),
		"a key of its own": thief.token(t,
			header(object{"x5c": []string{stolen}, "jwk": object{}}), snpClaims()),
		"an unknown key": thief.token(t, header(object{"kid": "k2"}), snpClaims()),
		"no key named":   p.token(t, header(object{"kid": ""}), snpClaims()),
		"critical extensions": p.token(t,
			header(object{"crit": []string{"b64"}, "b64": false}), snpClaims()),
		"claims of another one": parts[0] + "." +
			strings.Split(p.token(t, validHeader, sgxClaims()), ".")[1] + "." + parts[2],
		"stray bits in the last": valid[:len(valid)-1] + "B",
		"nothing":                "",
		"endless":                strings.Repeat("a", 1<<20),
	} {
		if c, err := verifyToken(v, token); err == nil || len(err.Error()) > 200 {
			t.Errorf("%s: %+v, %v", name, c, err)
		}
	}
	brought := &attest.Evidence{
		Format: attest.FormatMAA, Quote: []byte(thief.token(t, validHeader, snpClaims())),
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
		"expired": {snpClaims(), object{"exp": now.Unix()}, "expired"},
		"no end":  {snpClaims(), object{"exp": nil}, "expired"},
		"a clock that is ahead": {
			snpClaims(), object{"nbf": now.Add(30 * time.Second).Unix()}, "",
		},
		"from later":              {snpClaims(), object{"nbf": now.Add(time.Hour).Unix()}, "not valid yet"},
		"another provider":        {snpClaims(), object{"iss": "https://other.example"}, "another provider"},
		"with a slash at the end": {snpClaims(), object{"iss": issuer + "/"}, ""},
		"a TDX machine":           {snpClaims(), object{"x-ms-attestation-type": "tdxvm"}, "the machine's own quote"},
		"a plain virtual machine": {snpClaims(), object{"x-ms-attestation-type": "azurevm"}, "neither"},
		"debugging SNP":           {snpClaims(), object{"x-ms-sevsnpvm-is-debuggable": true}, "debug"},
		"debugging SGX":           {sgxClaims(), object{"x-ms-sgx-is-debuggable": true}, "debug"},
		"another name, folded": {sgxClaims(), object{
			"x-ms-sgx-is-debuggable": true, "x-m\u017f-sgx-is-debuggable": false,
		}, "debug"},
		"debugging not said":   {sgxClaims(), object{"x-ms-sgx-is-debuggable": nil}, "lacks claims"},
		"migration":            {snpClaims(), object{"x-ms-sevsnpvm-migration-allowed": true}, "migration"},
		"migration not said":   {snpClaims(), object{"x-ms-sevsnpvm-migration-allowed": nil}, "lacks claims"},
		"a short measurement":  {snpClaims(), object{"x-ms-sevsnpvm-launchmeasurement": "ab"}, "lacks claims"},
		"upper case":           {snpClaims(), object{"x-ms-sevsnpvm-hostdata": strings.Repeat("EF", 32)}, "lacks claims"},
		"half the report data": {snpClaims(), object{"x-ms-sevsnpvm-reportdata": strings.Repeat("00", 32)}, "report data"},
		"no report data":       {sgxClaims(), object{"x-ms-sgx-ehd": nil}, "lacks claims"},
		"whole report data":    {sgxClaims(), object{"x-ms-sgx-report-data": strings.Repeat("01", 64)}, ""},
		"a text for a number":  {sgxClaims(), object{"x-ms-sgx-svn": "2"}, "JSON"},
	} {
		maps.Copy(c.claims, c.change)
		_, err := verifyToken(newVerifier(p.keys(t)), p.token(t, validHeader, c.claims))
		fixture.FailsOrNoError(t, err, c.want, name)
	}
	v := newVerifier(p.keys(t))
	v.AllowDebug = true
	claims := snpClaims()
	claims["x-ms-sevsnpvm-is-debuggable"] = true
	if c, err := verifyToken(v, p.token(t, validHeader, claims)); err != nil || !c.Debug {
		t.Errorf("allowed debugging: %+v, %v", c, err)
	}
	v.Now = func() time.Time { return now.AddDate(2, 0, 0) }
	claims["exp"] = now.AddDate(3, 0, 0).Unix()
	fixture.Fails(t, fixture.Err(verifyToken(v, p.token(t, validHeader, claims))),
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
	v := newVerifier(p.keys(f))
	f.Add(p.token(f, validHeader, snpClaims()))
	f.Add(p.token(f, validHeader, sgxClaims()))
	f.Fuzz(func(t *testing.T, token string) {
		if c, err := verifyToken(v, token); err == nil && !c.BoundTo([]byte("key")) {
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
	v, token := newVerifier(p.keys(b)), p.token(b, validHeader, snpClaims())
	for b.Loop() {
		fixture.Must(verifyToken(v, token))(b)
	}
}
