package cosign

import (
	"bytes"
	"crypto/mldsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"slices"
	"testing"

	"concordat/tests/fixture"
)

// The digests are those of the key and the signature that 0.7.0 makes, with another library. Nodes
// pass the seed to each other, and ledgers and anchors store the PEM and signatures.
func TestMLDSAGivesTheStoredBytes(t *testing.T) {
	seed := make([]byte, mldsa.PrivateKeySize)
	for i := range seed {
		seed[i] = byte(i)
	}
	k, message := fixture.Must(NewMLDSASigner(seed))(t), []byte("a root")
	signature := fixture.Must(k.key.SignDeterministic(message, mldsaOptions))(t)
	public := fixture.Must(ParseMLDSAKey(k.Public().PEM()))(t)
	digest := func(b []byte) string { return fmt.Sprintf("%x", sha256.Sum256(b)) }
	fixture.SlicesEqual(t, []string{public.ID(), digest(public.PEM()), digest(signature)}, []string{
		"b8b62131bfbe84433efb2273d7f5b87f7a22854a2cfd366fc2aead86d837c52d",
		"2362f97f1a94de086f16877e903d859157c6726f5e60f8e4d7309b21cbff2bb0",
		"58891c18ea9697e3463acbde95c21acaf881120def721e7b1bf83c2624d1987d",
	})
	fixture.Equal(t, public.verify(message, signature), true)
	fixture.SlicesEqual(t, k.Seed(), seed)
	fixture.Fails(t, fixture.Err(NewMLDSASigner(seed[1:])), "seed")
}

func TestOtherMLDSASignaturesAreRefused(t *testing.T) {
	k, message := quantumKey(t), []byte("a root")
	signature := fixture.Must(k.key.SignDeterministic(message, mldsaOptions))(t)
	bare := fixture.Must(k.key.SignDeterministic(message, nil))(t)
	for name, ok := range map[string]bool{
		"another context": k.Public().verify(message, bare),
		"another message": k.Public().verify([]byte("a rood"), signature),
		"another key":     quantumKey(t).Public().verify(message, signature),
		"a short one":     k.Public().verify(message, signature[1:]),
		"a long one":      k.Public().verify(message, append(signature, 0)),
	} {
		fixture.Equal(t, ok, false, name)
	}
	for _, i := range []int{0, 47, 48, 1000, len(signature) - 1} { // challenge, response and hint
		signature[i] ^= 1
		fixture.Equal(t, k.Public().verify(message, signature), false, "another byte", i)
		signature[i] ^= 1
	}
}

func TestTheMLDSASignerIsNotPrinted(t *testing.T) {
	k := quantumKey(t)
	fixture.Equal(t, fmt.Sprintf("%v %+v %#v %x", k, k, k, k),
		"[redacted] [redacted] [redacted] [redacted]")
	fixture.Equal(t, string(fixture.Encode(t, k)), "{}")
}

func TestOtherMLDSAKeysAreRefused(t *testing.T) {
	p := quantumKey(t).Public()
	asPEM := func(der []byte) []byte {
		return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
	}
	weaker := fixture.Must(mldsa.GenerateKey(mldsa.MLDSA44()))(t).PublicKey()
	extended := slices.Concat(p.spki, []byte{5, 0}) // NULL, inside the outer SEQUENCE
	binary.BigEndian.PutUint16(extended[2:], uint16(len(extended)-4))
	for name, text := range map[string][]byte{
		"nothing": nil, "no PEM": []byte("x"), "cut": p.PEM()[:1000],
		"too long":       append(p.PEM(), make([]byte, maxMLDSAPEM)...),
		"another label":  bytes.ReplaceAll(p.PEM(), []byte("PUBLIC"), []byte("PRIVATE")),
		"ML-DSA-44":      asPEM(fixture.Must(x509.MarshalPKIXPublicKey(weaker))(t)),
		"a curve":        asPEM(newNodeKeys(t, 1)[0].SPKI()),
		"bytes after it": asPEM(slices.Concat(p.spki, []byte{5, 0})),
		"a third member": asPEM(extended),
	} {
		fixture.Fails(t, fixture.Err(ParseMLDSAKey(text)), ErrMLDSAKey, name)
	}
}

func FuzzParseMLDSAKey(f *testing.F) {
	f.Add(quantumKey(f).Public().PEM())
	f.Fuzz(func(t *testing.T, text []byte) {
		if p, err := ParseMLDSAKey(text); err == nil {
			fixture.Equal(t, fixture.Must(ParseMLDSAKey(p.PEM()))(t).ID(), p.ID())
		}
	})
}
