package attest_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"math/big"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/node/attest/dcap"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
)

// Anybody can ask to join, with self-made certificates. Checking a signature by the longest key
// that fits into evidence would take a quarter of a minute.
func TestLongKeysAreRefused(t *testing.T) {
	signer := fixture.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	certificate := func(bits uint) []byte {
		long := &rsa.PublicKey{N: new(big.Int).SetBit(big.NewInt(1), int(bits)-1, 1), E: 1<<31 - 1}
		ca := &x509.Certificate{
			SerialNumber: big.NewInt(1), IsCA: true, BasicConstraintsValid: true,
		}
		return fixture.Must(x509.CreateCertificate(rand.Reader, ca, ca, long, signer))(t)
	}
	for bits, refused := range map[uint]bool{4096: false, 8192: false, 8193: true, 100000: true} {
		der := certificate(bits)
		if _, err := dcap.ParseChain(bytes.Repeat(keys.CertPEM(der), 2)); (err != nil) != refused {
			t.Errorf("%d bits in the chain of an Intel processor: %v", bits, err)
		}
		if _, err := snp.ParseEndorsements(bytes.Repeat(keys.CertPEM(der),
			3)); (err != nil) != refused {
			t.Errorf("%d bits in the chain of an AMD processor: %v", bits, err)
		}
		if _, _, err := snp.OpenUVM(endorsedBy(t, der)); strings.Contains(err.Error(),
			"a certificate that cannot be used") != refused {
			t.Errorf("%d bits in the chain of who built a machine: %v", bits, err)
		}
	}
}

// endorsedBy returns an endorsement with this certificate above the signer's own. It is not signed.
func endorsedBy(t *testing.T, der []byte) []byte {
	header := fixture.Must(cbor.Marshal(map[any]any{
		1: cose.ES384, 33: []any{der, der}, 259: "application/octet-stream",
		15: map[any]any{1: "did:x509:0:sha256:x::eku:1.2", 2: "feed", "svn": 1},
	}))(t)
	return (&cose.Sign1{
		Protected: header, Unprotected: []byte{0xa0}, Payload: []byte{1},
		Signature: make([]byte, 96),
	}).Marshal()
}
