package receipt

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"testing"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

// This file has statements and receipts of real services.

func realFile(t testing.TB, name string) []byte { return fixture.Read(t, "statements", name) }

func TestTransparentStatements(t *testing.T) {
	whole, cert := realFile(t, "mst-uvm.transparent.cose"), realFile(t, "mst-uvm.service.pem")
	statement := realFile(t, "mst-uvm.statement.cose")
	v := fixture.Must(Verify(whole, cert, Options{}))(t)
	if !v.Statement || v.TxID.String() != "458.12440" || v.Claims != sha256.Sum256(statement) {
		t.Errorf("%+v", v)
	}
	for _, at := range []int{100, len(whole) - 1} { // in its header, and in its signature
		changed := bytes.Clone(whole)
		changed[at] ^= 1
		fixture.Fails(t, fixture.Err(Verify(changed, cert, Options{})), "this statement has", at)
	}
	other := realFile(t, "acl-1.service.pem")
	fixture.Fails(t, fixture.Err(Verify(whole, other, Options{})), ErrInvalid)
	fixture.Fails(t, fixture.Err(Verify(whole, cert, Options{Claims: []byte("x")})), ErrInvalid)
	fixture.Fails(t, fixture.Err(Verify(whole, cert, Options{Majority: true})), ErrInvalid)
	for _, name := range []string{"mst-uvm.statement.cose", "cts-hashv-cwtclaims-b64url.cose"} {
		fixture.Fails(t, fixture.Err(Verify(realFile(t, name), cert, Options{})),
			ErrMalformed, name)
	}

	// The receipt of another service comes first.
	m := fixture.Must(cose.ParseSign1(statement))(t)
	m.Unprotected = slices.Concat([]byte{0xa1, 0x19, 0x01, 0x8a, 0x82},
		byteString(realFile(t, "ccf7-a.receipt.cose")),
		byteString(realFile(t, "mst-uvm.receipt.cose")))
	fixture.Equal(t, fixture.Must(Verify(m.Marshal(), cert, Options{}))(t).TxID, v.TxID)
	key := fixture.Must(ParseKeys(realFile(t, "ccf7-a.service-key.pem")))(t)
	fixture.Fails(t, fixture.Err(VerifyWithKeys(m.Marshal(), key, Options{})), "this statement has")
}

func byteString(b []byte) []byte {
	return append([]byte{0x59, byte(len(b) >> 8), byte(len(b))}, b...)
}

func TestApplicationClaims(t *testing.T) {
	answer, cert := realFile(t, "acl-claims.answer.json"), realFile(t, "acl-claims.service.pem")
	fixture.Equal(t, fixture.Must(Verify(answer, cert, Options{}))(t).ApplicationClaims, 1)
	for old, new := range map[string]string{
		"Hello world": "Hello World", "subledger:0": "subledger:1", "Jde/": "Jdf/",
		"LedgerEntryV1": "LedgerEntryV2", `"LedgerEntry"`: `"Other"`, `"contents"`: `"content"`,
		`"applicationClaims": [`: `"applicationClaims": [{"kind":"ClaimDigest",` +
			`"digest":{"protocol":"p","value":"00"}},`,
	} {
		changed := bytes.Replace(answer, []byte(old), []byte(new), 1)
		fixture.Fails(t, fixture.Err(Verify(changed, cert, Options{})), ErrInvalid, new)
	}
}

// keyForms returns a key in each form that services publish. The sets begin with other keys.
func keyForms(t testing.TB, key, other *ecdsa.PublicKey) map[string][]byte {
	xy := func(k *ecdsa.PublicKey) (x, y []byte) {
		point := fixture.Must(k.Bytes())(t)[1:]
		return point[:len(point)/2], point[len(point)/2:]
	}
	jwk := func(k *ecdsa.PublicKey) []byte {
		x, y := xy(k)
		return fmt.Appendf(nil, `{"kty":"EC","crv":%q,"x":%q,"y":%q}`, k.Params().Name,
			base64.RawURLEncoding.EncodeToString(x), base64.RawURLEncoding.EncodeToString(y))
	}
	coseKey := func(k *ecdsa.PublicKey) []byte {
		x, y := xy(k)
		curve := map[int]byte{32: 1, 48: 2}[len(x)]
		return slices.Concat([]byte{0xa4, 1, 2, 0x20, curve, 0x21}, byteString(x),
			[]byte{0x22}, byteString(y))
	}
	der := func(k *ecdsa.PublicKey) []byte { return fixture.Must(keys.MarshalSPKI(k))(t) }
	return map[string][]byte{
		"DER": der(key), "PEM": slices.Concat(keys.PublicPEM(der(other)), keys.PublicPEM(der(key))),
		"JWK": jwk(key), "COSE_Key": coseKey(key),
		"JWK set":     fmt.Appendf(nil, `{"keys":[{"kty":"RSA"},%s,%s]}`, jwk(other), jwk(key)),
		"COSE_KeySet": slices.Concat([]byte{0x83, 0xa1, 1, 3}, coseKey(other), coseKey(key)),
	}
}

func realKeys(t testing.TB) (ofCOSE, ofJSON *ecdsa.PublicKey) {
	cert := fixture.Must(keys.ParseCertPEM(realFile(t, "acl-1.service.pem")))(t)
	return fixture.Must(keys.ParsePublicPEM(realFile(t, "ccf7-a.service-key.pem")))(t),
		fixture.Must(keys.CertKey(cert))(t)
}

func TestKeysInPlaceOfTheCertificate(t *testing.T) {
	a, b := realKeys(t)
	for name, key := range map[string][2]*ecdsa.PublicKey{
		"ccf7-a.receipt.cose": {a, b}, "acl-1.receipt.json": {b, a},
	} {
		o := Options{Memory: &Memory{}}
		for form, text := range keyForms(t, key[0], key[1]) {
			trusted := fixture.Must(ParseKeys(text))(t, form)
			fixture.Must(VerifyWithKeys(realFile(t, name), trusted, o))(t, name, form)
		}
		fixture.Fails(t, fixture.Err(VerifyWithKeys(realFile(t, name), key[1:], o)),
			ErrInvalid, name)
	}
	for _, text := range []string{"", "words", `{"keys":[]}`, "\x80"} {
		fixture.Fails(t, fixture.Err(ParseKeys([]byte(text))), ErrNoKeys, text)
	}
}

func FuzzParseKeys(f *testing.F) {
	a := &fixture.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(f).PublicKey
	b := &fixture.Must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader))(f).PublicKey
	for _, text := range keyForms(f, a, b) {
		f.Add(text)
	}
	for _, path := range fixture.Optional(f, "statements/*.service-key.pem") {
		f.Add(fixture.File(f, path))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		list, err := ParseKeys(text)
		fixture.Equal(t, err == nil, len(list) > 0)
	})
}

func FuzzStatementsAndClaims(f *testing.F) {
	m := cose.Sign1{
		Protected: []byte{0xa1, 1, 0x26}, Unprotected: []byte{0xa0}, Payload: []byte("a statement"),
		Signature: make([]byte, 64),
	}
	s := newServiceWith(f, elliptic.P256(), sha256.Sum256(m.Marshal()))
	statements := map[string][]byte{string(s.cert): m.Marshal()} // by their services
	m.Unprotected = slices.Concat([]byte{0xa1, 0x19, 0x01, 0x8a, 0x81}, byteString(s.cose))
	fixture.Equal(f, fixture.Must(Verify(m.Marshal(), s.cert, Options{}))(f).Statement, true)
	f.Add(m.Marshal())
	f.Add(fmt.Appendf(nil, `{"receipt":%s,"applicationClaims":[%s]}`, s.json.Marshal(),
		`{"kind":"ClaimDigest","digest":{"protocol":"p","value":"00"}}`))
	for _, cert := range fixture.Optional(f, "statements/mst-uvm.service.pem") {
		f.Add(realFile(f, "mst-uvm.transparent.cose"))
		f.Add(realFile(f, "acl-claims.answer.json"))
		statements[string(fixture.File(f, cert))] = realFile(f, "mst-uvm.statement.cose")
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for cert, statement := range statements {
			if v, err := Verify(b, []byte(cert), Options{}); err == nil && v.Statement {
				parts := fixture.Must(cose.ParseTransparent(b))(t)
				fixture.SlicesEqual(t, parts.Statement, statement)
			}
		}
	})
}
