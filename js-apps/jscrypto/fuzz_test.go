package jscrypto

import (
	"bytes"
	"crypto/rand"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// seedPEM adds a key of each type and a certificate, and the recorded ones if they are present.
func seedPEM(f *testing.F) {
	f.Add("")
	f.Add("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
	f.Add("-----BEGIN PUBLIC KEY-----\n-----END PUBLIC KEY-----\n")
	f.Add(string(pki.Authority(f, "seed").PEM))
	for _, pair := range []KeyPair{
		fixture.Must(GenerateRSAKeyPair(rand.Reader, rsaStandardBits, defaultExponent))(f),
		fixture.Must(GenerateECDSAKeyPair(rand.Reader, "secp256r1"))(f),
		fixture.Must(GenerateEdDSAKeyPair(rand.Reader, "curve25519"))(f),
	} {
		f.Add(pair.PrivateKey)
		f.Add(pair.PublicKey)
	}
	for _, path := range fixture.Optional(f, "js-probes/keys/*.pem") {
		f.Add(string(fixture.File(f, path)))
	}
}

// Passes text to every function that takes PEM. Converting an accepted key to JWK, PEM and JWK
// again must give the same JWK.
func FuzzPEM(f *testing.F) {
	seedPEM(f)
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = PEMToID(text)
		IsValidX509CertBundle(text)
		IsValidX509CertChain(text, text, time.Unix(1e9, 0))
		for _, name := range []string{"ECDSA", "EdDSA", "RSA-PSS"} {
			_, _ = VerifySignature(SignAlgorithm{Name: name, Hash: "SHA-256"}, text,
				make([]byte, 64), nil)
		}
		for form := ECPublic; form <= EdDSAPrivate; form++ {
			jwk, err := PEMToJWK(form, text, nil)
			if err != nil {
				continue
			}
			pem := JWKToPEM(form, jwk)
			if pem == "" {
				if form == RSAPrivate || form == RSAPublic {
					continue // PEM allows RSA keys whose numbers do not match
				}
				t.Fatalf("form %d: own JWK %s refused", form, jwk)
			}
			again, err := PEMToJWK(form, pem, nil)
			if err != nil || !bytes.Equal(jwk, again) {
				t.Fatalf("form %d: %s became %s, %v", form, jwk, again, err)
			}
		}
	})
}

// Passes JSON text to the conversions from JWK.
func FuzzJWK(f *testing.F) {
	f.Add([]byte(`{"crv":"Ed25519","d":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA","kty":"OKP","x":"AA"}`))
	f.Add([]byte(`{"kty":"RSA","n":"AQAB","e":"Aw"}`))
	f.Add([]byte(`{"kty":"EC","crv":"P-256","x":"AA","y":"AA","d":"AA"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		for form := ECPublic; form <= EdDSAPrivate; form++ {
			pem := JWKToPEM(form, text)
			if pem == "" {
				continue
			}
			jwk, err := PEMToJWK(form, pem, nil)
			if err != nil {
				continue // a tiny RSA key may be written but not read
			}
			if again := JWKToPEM(form, jwk); again != pem {
				t.Fatalf("form %d: %s became %s", form, pem, again)
			}
		}
	})
}

// FuzzUnwrap checks that only wrapped keys can be unwrapped.
func FuzzUnwrap(f *testing.F) {
	kek := make([]byte, 32)
	for n := range 20 {
		w, _ := WrapKey(rand.Reader, make([]byte, n), kek, WrapAlgorithm{Name: "AES-KWP"})
		f.Add(w)
	}
	f.Fuzz(func(t *testing.T, wrapped []byte) {
		key, err := UnwrapKey(wrapped, kek, WrapAlgorithm{Name: "AES-KWP"})
		if err != nil {
			return
		}
		again, err := WrapKey(rand.Reader, key, kek, WrapAlgorithm{Name: "AES-KWP"})
		if err != nil || !bytes.Equal(again, wrapped) {
			t.Fatalf("%x unwraps to %x, which wraps to %x, %v", wrapped, key, again, err)
		}
	})
}
