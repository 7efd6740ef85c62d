package keys

import (
	"bytes"
	"crypto/rand"
	"encoding/pem"
	"fmt"
	"slices"
	"testing"

	"concordat/tests/fixture"
)

func sealFor(t testing.TB, key *EncryptionKey, p Purpose) []byte {
	public := fixture.Must(ParseHybridRecipientPEM(fixture.Must(key.PublicPEM())(t)))(t)
	return fixture.Must(public.Seal(rand.Reader, p, []byte("secret")))(t)
}

func TestAHybridCiphertextOpensForOnePurpose(t *testing.T) {
	made := fixture.Must(GenerateHybridKey())(t)
	key := fixture.Must(ParseEncryptionKeyPEM(fixture.Must(made.PEM())(t)))(t)
	own := ShareFor("aa")
	sealed := sealFor(t, made, own)
	fixture.Equal(t, string(fixture.Must(key.Open(own, sealed))(t)), "secret")
	fixture.Equal(t, string(fixture.Must(key.Decrypt(sealed))(t)), "secret")
	fixture.Equal(t, fmt.Sprintf("%#v", key), Redacted)

	for _, other := range []Purpose{ShareFor("bb"), SecretFor("aa"), SubmissionFor("aa", "bb")} {
		fixture.Fails(t, fixture.Err(key.Open(other, sealed)), "another holder or purpose")
		relabelled := append(other.header(), sealed[len(own.header()):]...)
		fixture.Fails(t, fixture.Err(key.Open(other, relabelled)), "damaged")
	}
	fixture.Fails(t, fixture.Err(key.Decrypt(sealFor(t, key, SecretFor("aa")))), "another holder")
	stranger := fixture.Must(GenerateHybridKey())(t)
	fixture.Fails(t, fixture.Err(stranger.Open(own, sealed)), "another key")
	for i := 0; i < len(sealed); i += 7 {
		flipped := slices.Clone(sealed)
		flipped[i] ^= 1
		if fixture.Err(key.Open(own, flipped)) == nil ||
			fixture.Err(key.Open(own, sealed[:i])) == nil {
			t.Errorf("it opens with damage or an end at byte %d", i)
		}
	}
}

func TestANodeKeyIsOfBothKinds(t *testing.T) {
	node := fixture.Must(GenerateNodeKey(rand.Reader))(t)
	public, p := fixture.Must(node.PublicPEM())(t), SecretFor("aa")
	underRSA := fixture.Must(EncryptTo(rand.Reader, public, []byte("secret")))(t) // as 0.5.0 does
	for _, sealed := range [][]byte{underRSA, sealFor(t, node, p)} {
		fixture.Equal(t, string(fixture.Must(node.Open(p, sealed))(t)), "secret")
	}
	fixture.Equal(t, IsHybridPEM(public), false, "as a member's key, the text is an RSA key")

	onlyRSA, onlyHybrid := &EncryptionKey{rsa: node.rsa}, &EncryptionKey{hybrid: node.hybrid}
	fixture.Fails(t, fixture.Err(onlyRSA.Open(p, sealFor(t, node, p))), "this is an RSA key")
	fixture.Fails(t, fixture.Err(onlyHybrid.Open(p, underRSA)), "this is a hybrid key")
	fixture.Fails(t, fixture.Err(ParseHybridRecipientPEM(fixture.Must(onlyRSA.PublicPEM())(t))),
		ErrNotHybrid)
}

func TestDamagedHybridKeysAreRefused(t *testing.T) {
	key := fixture.Must(GenerateHybridKey())(t)
	public, _ := pem.Decode(fixture.Must(key.PublicPEM())(t))
	private, _ := pem.Decode(fixture.Must(key.PEM())(t))
	der, head := public.Bytes, len(hybridPublicPrefix)
	for name, damaged := range map[string][]byte{
		"truncated":            der[:len(der)-1],
		"too long":             slices.Concat(der, []byte{0}),
		"a point of low order": slices.Concat(der[:len(der)-32], make([]byte, 32)),
		"no ML-KEM key":        slices.Concat(der[:head], bytes.Repeat([]byte{0xff}, 3), der[head+3:]),
	} {
		fixture.Fails(t, fixture.Err(ParseRecipientPEM(PublicPEM(damaged))), ErrHybridKey, name)
	}
	short := encodePEM(pemPrivateKey, private.Bytes[:len(private.Bytes)-1])
	fixture.Fails(t, fixture.Err(ParseEncryptionKeyPEM(short)), ErrHybridKey)
}

func FuzzHybrid(f *testing.F) {
	key := fixture.Must(GenerateHybridKey())(f)
	f.Add(sealFor(f, key, ShareFor("aa")))
	f.Add(marshalHybridPublic(key.hybrid.PublicKey()))
	f.Add(fixture.Must(marshalHybridPrivate(key.hybrid))(f))
	f.Fuzz(func(t *testing.T, b []byte) {
		if plain, err := key.Decrypt(b); err == nil && string(plain) != "secret" {
			t.Errorf("it opens as %q", plain)
		}
		if r, err := ParseRecipientPEM(PublicPEM(b)); err == nil {
			fixture.Must(r.Seal(rand.Reader, ShareFor("aa"), nil))(t)
		}
		if k, err := ParseEncryptionKeyPEM(encodePEM(pemPrivateKey, b)); err == nil {
			fixture.Must(k.PublicPEM())(t)
		}
	})
}
