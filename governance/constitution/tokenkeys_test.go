package constitution_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"testing"

	"concordat/governance/constitution"
	"concordat/tests/fixture"
)

// Each certificate has a weak RSA key in an extension too.
func TestOnlyTheKeyOfACertificateCounts(t *testing.T) {
	rsaKey := func(bits int) *rsa.PublicKey {
		return &rsa.PublicKey{N: new(big.Int).SetBit(big.NewInt(1), bits-1, 1), E: 65537}
	}
	signer := fixture.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	weak := fixture.Must(x509.MarshalPKIXPublicKey(rsaKey(1024)))(t)
	cert := &x509.Certificate{ExtraExtensions: []pkix.Extension{{Id: []int{1, 2, 3}, Value: weak}}}
	scripts := newScripts(t)
	store := newConsortium(t, scripts).store
	for _, c := range []struct {
		key          any
		kty, refusal string
	}{
		{rsaKey(2048), "RSA", ""},
		{rsaKey(2047), "RSA", "at least 2048 bits"},
		{rsaKey(512), "RSA", "at least 2048 bits"},
		{rsaKey(1024), "EC", "does not fit the key"},
		{signer.Public(), "EC", ""},
		{signer.Public(), "RSA", "does not fit the key"},
	} {
		der := fixture.Must(x509.CreateCertificate(rand.Reader, cert, cert, c.key, signer))(t)
		text := singleActionProposal("set_jwt_issuer", fmt.Sprintf(
			`{"issuer":"https://a.example","jwks":{"keys":[{"kid":"k","kty":%q,"x5c":[%s]}]}}`,
			c.kty, fixture.Encode(t, der)))
		v := fixture.Must(read(scripts, store, constitution.Default(), "validate", text))(t)
		fixture.Equal(t, v.Fields["valid"].Truthy, c.refusal == "", c.kty, c.refusal)
		fixture.Contains(t, v.Fields["description"].Text, c.refusal)
	}
}
