package jwt

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"testing"

	"concordat/governance/jwtkeys"
	"concordat/tests/fixture"
)

// The registered key alone decides how a signature is verified: RSA with PKCS #1 v1.5, or ECDSA
// with r and s side by side, over SHA-256. Nothing in the token changes that. A wrong algorithm
// name of the right kind is accepted, as recorded, since it decides nothing.
func TestTheKeyChoosesTheAlgorithm(t *testing.T) {
	rsaKey := fixture.Must(rsa.GenerateKey(rand.Reader, 2048))(t)
	ecKey := fixture.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	store := tables{jwtkeys.KeysTable: {
		"rsa": entry(t, &rsaKey.PublicKey), "ec": entry(t, &ecKey.PublicKey),
	}}
	pkcs := func(text string) []byte { return sign(t, rsaKey, text, crypto.SHA256) }
	pss := func(text string) []byte {
		return sign(t, rsaKey, text, &rsa.PSSOptions{
			SaltLength: rsa.PSSSaltLengthEqualsHash, Hash: crypto.SHA256,
		})
	}
	der := func(text string) []byte { return sign(t, ecKey, text, crypto.SHA256) }
	raw := func(text string) []byte {
		digest := sha256.Sum256([]byte(text))
		r, s, err := ecdsa.Sign(rand.Reader, ecKey, digest[:])
		fixture.Check(t, err)
		return append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...)
	}
	sha512Signed := func(text string) []byte {
		digest := sha512.Sum512([]byte(text))
		return fixture.Must(rsa.SignPKCS1v15(rand.Reader, rsaKey, crypto.SHA512, digest[:]))(t)
	}
	mac := func(key []byte) func(string) []byte {
		return func(text string) []byte {
			h := hmac.New(sha256.New, key)
			h.Write([]byte(text))
			return h.Sum(nil)
		}
	}
	spki := fixture.Must(x509.MarshalPKIXPublicKey(&rsaKey.PublicKey))(t)
	pemKey := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: spki})
	nothing := func(string) []byte { return nil }
	for name, c := range map[string]struct {
		header string
		sign   func(string) []byte
		want   string // "" for accepted
	}{
		"RS256":                   {`{"alg":"RS256","kid":"rsa"}`, pkcs, ""},
		"ES256":                   {`{"alg":"ES256","kid":"ec"}`, raw, ""},
		"RSA that says ES256":     {`{"alg":"ES256","kid":"rsa"}`, pkcs, ""},
		"EC that says RS256":      {`{"alg":"RS256","kid":"ec"}`, raw, ""},
		"an EC signature for RSA": {`{"alg":"ES256","kid":"rsa"}`, raw, forged},
		"an RSA signature for EC": {`{"alg":"RS256","kid":"ec"}`, pkcs, forged},
		"PSS":                     {`{"alg":"RS256","kid":"rsa"}`, pss, forged},
		"SHA-512":                 {`{"alg":"RS256","kid":"rsa"}`, sha512Signed, forged},
		"DER":                     {`{"alg":"ES256","kid":"ec"}`, der, forged},
		"no signature":            {`{"alg":"RS256","kid":"rsa"}`, nothing, forged},
		"zeros": {`{"alg":"ES256","kid":"ec"}`,
			func(string) []byte { return make([]byte, 64) }, forged},
		"HMAC with the key": {`{"alg":"RS256","kid":"rsa"}`, mac(pemKey), forged},
		"HS256": {`{"alg":"HS256","kid":"rsa"}`, mac(pemKey),
			`JWT header does not follow schema: At #/alg: "HS256" is not convertible to JwtCryptoAlgorithm`},
		"none": {`{"alg":"none","kid":"rsa"}`, nothing,
			`JWT header does not follow schema: At #/alg: "none" is not convertible to JwtCryptoAlgorithm`},
		"the token brings its key": {`{"alg":"RS256","kid":"mine","jwk":{},"jku":"https://evil.example","x5c":[]}`, pkcs, "JWT signing key not found for kid mine"},
		"its issuer demands more": {`{"alg":"RS256","kid":"rsa","crit":["b64"],"b64":false}`, pkcs,
			"JWT header has critical parameters, of which none is known here"},
		"a good one signed by none": {`{"alg":"RS256","kid":"rsa","crit":["b64"],"b64":false}`,
			nothing, forged},
	} {
		b64 := base64.RawURLEncoding.EncodeToString
		text := b64([]byte(c.header)) + "." + b64([]byte(goodPayload))
		got := ""
		if _, f := Authenticate("Bearer "+text+"."+b64(c.sign(text)), true, store,
			testNow, nil); f != nil {
			got = f.Message
		}
		fixture.Equal(t, got, c.want, name)
	}
}

func entry(t *testing.T, pub any) []byte {
	t.Helper()
	spki := fixture.Must(x509.MarshalPKIXPublicKey(pub))(t)
	return fixture.Must(jwtkeys.MarshalEntries([]jwtkeys.Entry{
		{PublicKey: spki, Issuer: "issuer"},
	}))(t)
}

func sign(t *testing.T, key crypto.Signer, text string, opts crypto.SignerOpts) []byte {
	t.Helper()
	digest := sha256.Sum256([]byte(text))
	return fixture.Must(key.Sign(rand.Reader, digest[:], opts))(t)
}

// TestSeveralIssuersWithOneKid: each entry is tried with its own constraint. The first that passes
// names the issuer. If none does, the reason of the last is reported.
func TestSeveralIssuersWithOneKid(t *testing.T) {
	s := newSigner(t)
	other := newSigner(t)
	public := func(k *ecdsa.PrivateKey) []byte {
		return fixture.Must(x509.MarshalPKIXPublicKey(&k.PublicKey))(t)
	}
	one, two := "https://one.example", "https://two.example"
	row := fixture.Must(jwtkeys.MarshalEntries([]jwtkeys.Entry{
		{PublicKey: public(other.key), Issuer: "other"}, {PublicKey: public(s.key), Issuer: "first", Constraint: &one}, {PublicKey: public(s.key), Issuer: "second", Constraint: &two},
	}))(t)
	store := tables{jwtkeys.KeysTable: {"k": row}}
	for iss, want := range map[string]string{
		one: "first", two: "second",
		"https://three.example": "Kid k failed issuer constraint validation https://two.example",
	} {
		got := ""
		id, f := Authenticate("Bearer "+s.token(t, goodHeader,
			`{"exp":1900000000,"iss":"`+iss+`"}`), true, store, testNow, nil)
		if f != nil {
			got = f.Message
		} else {
			got = id.KeyIssuer
		}
		fixture.Equal(t, got, want, iss)
	}
}
