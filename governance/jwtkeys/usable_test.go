package jwtkeys

import (
	"crypto/rsa"
	"encoding/base64"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

const okp = `{"kty":"OKP","kid":"ed","crv":"Ed25519","use":"sig","alg":"EdDSA","x":"SAdaWX5yGhVuLgeZ3lzAxTJNxufq8c3UYlCGjsUyFd0"}`

// TestKeysThatAreNotUnderstood: they are skipped with a reason; the others stay unchanged.
func TestKeysThatAreNotUnderstood(t *testing.T) {
	good := rsaJWK("good", keys.rsa, `,"use":"sig","key_ops":["verify"],"alg":"RS256"`)
	for name, c := range map[string]struct{ key, reason string }{
		"another type":           {okp, "key 0: kid \"ed\": none of n and e, x and y and crv, x5c"},
		"a new type":             {ecJWK("k")[:1] + `"kty":"NEW",` + ecJWK("k")[len(`{"kty":"EC",`):], `keys of type "NEW" are not known here`},
		"unknown curve":          {strings.Replace(ecJWK("k"), "P-256", "secp256k1", 1), `kid "k": unknown curve "secp256k1"`},
		"missing members":        {`{"kid":"k","kty":"RSA","e":"AQAB"}`, "none of n and e"},
		"no kid":                 {`{"kty":"RSA","n":"AQAB","e":"AQAB"}`, "no kid"},
		"short modulus":          {`{"kid":"k","n":"AQAB","e":"AQAB"}`, "is outside 1024 to 16384"},
		"for encryption":         {rsaJWK("k", keys.other, `,"use":"enc","alg":"RSA-OAEP"`), `kid "k": its use is not sig`},
		"to wrap keys":           {rsaJWK("k", keys.other, `,"key_ops":["encrypt","wrapKey"]`), `kid "k": its key_ops lack verify`},
		"members of odd types":   {`{"kid":"k","n":5,"e":[]}`, "key 0: "},
		"something else, no key": {`5`, "key 0: "},
	} {
		usable, passed, err := FilterUsable([]byte(setOf(c.key, good)))
		if err != nil || string(usable) != setOf(good) || len(passed) != 1 ||
			!strings.Contains(passed[0], c.reason) {
			t.Errorf("%s: %s, %v, %v", name, usable, passed, err)
		}
		if _, _, err := FilterUsable([]byte(setOf(c.key))); err == nil ||
			!strings.Contains(err.Error(), c.reason) {
			t.Errorf("%s alone: %v", name, err)
		}
	}
	all := " " + setOf(good, ecJWK("2"), x5cJWK("3"))
	if usable, passed, err := FilterUsable([]byte(all)); string(usable) != all ||
		passed != nil || err != nil {
		t.Errorf("good keys: %s, %v, %v", usable, passed, err)
	}
	for _, none := range []string{`{`, `5`, `{}`, setOf(), `{"keys":5}`} {
		if usable, passed, err := FilterUsable([]byte(none)); string(usable) != none ||
			passed != nil || err != nil {
			t.Errorf("%s: %s, %v, %v", none, usable, passed, err)
		}
	}
}

// TestNumbersInOrdinaryBase64: they are accepted like those in base64url, as in CCF.
func TestNumbersInOrdinaryBase64(t *testing.T) {
	ordinary := func(jwk string) string {
		for _, name := range []string{"n", "e", "x", "y"} {
			_, rest, ok := strings.Cut(jwk, `"`+name+`":"`)
			if !ok {
				continue
			}
			text, _, _ := strings.Cut(rest, `"`)
			b := fixture.Must(base64.RawURLEncoding.DecodeString(text))(t)
			jwk = strings.Replace(jwk, `"`+name+`":"`+text,
				`"`+name+`":"`+base64.StdEncoding.EncodeToString(b), 1)
		}
		return jwk
	}
	store := tables{}
	const issuer = "https://a.example"
	store.must(t, issuer, setOf(rsaJWK("1", keys.rsa, ""), ecJWK("2")))
	fixture.Equal(t, store.must(t, issuer, setOf(ordinary(rsaJWK("1", keys.rsa, "")),
		ordinary(ecJWK("2")))), "", "the same keys in ordinary base64 change")
	if found, err := Lookup(store, "1"); err != nil ||
		!found[0].Public.(*rsa.PublicKey).Equal(&keys.rsa.PublicKey) {
		t.Errorf("%v, %v", found, err)
	}
}
