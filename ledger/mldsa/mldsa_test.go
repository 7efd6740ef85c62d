package mldsa

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func newKey(t testing.TB) *PrivateKey {
	t.Helper()
	return fixture.Must(Generate(rand.Reader))(t)
}

func TestSignatures(t *testing.T) {
	k, message := newKey(t), []byte("a root")
	sig := fixture.Must(k.Sign("roots", message))(t)
	if !k.Public().Verify("roots", message, sig) {
		t.Fatal("the signature does not verify")
	}
	if again := FromSeed(k.Seed()); !again.Equal(k) || again.Public().ID() != k.Public().ID() {
		t.Fatal("the seed does not give the key again")
	}
	for name, ok := range map[string]bool{
		"another purpose": k.Public().Verify("root", message, sig),
		"another message": k.Public().Verify("roots", []byte("a rood"), sig),
		"another key":     newKey(t).Public().Verify("roots", message, sig),
		"a short one":     k.Public().Verify("roots", message, sig[1:]),
		"no key":          (*PublicKey)(nil).Verify("roots", message, sig),
	} {
		if ok {
			t.Errorf("%s verifies", name)
		}
	}
	for _, i := range []int{0, 47, 48, 1000, len(sig) - 1} { // challenge, response and hint
		sig[i] ^= 1
		if k.Public().Verify("roots", message, sig) {
			t.Errorf("a signature with another byte %d verifies", i)
		}
		sig[i] ^= 1
	}
}

func TestTheKeyIsNotPrinted(t *testing.T) {
	k := newKey(t)
	text := fixture.Encode(t, k)
	for _, s := range []string{fmt.Sprint(k), fmt.Sprintf("%+v %#v %x", k, k, k), string(text)} {
		if !strings.Contains(s, "redacted") || strings.Contains(s, fmt.Sprintf("%x", k.seed)) {
			t.Errorf("prints %.80s", s)
		}
	}
}

func TestPublicKeysAreRead(t *testing.T) {
	p := newKey(t).Public()
	back, err := ParsePEM(p.PEM())
	if err != nil || back.ID() != p.ID() {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{
		"nothing": nil, "no PEM": []byte("x"), "cut": p.PEM()[:1000],
		"too long":     make([]byte, MaxPEM+1),
		"another kind": bytes.ReplaceAll(p.PEM(), []byte("PUBLIC"), []byte("PRIVATE")),
	} {
		if _, err := ParsePEM(text); err == nil {
			t.Errorf("%s is read", name)
		}
	}
}

func FuzzParsePEM(f *testing.F) {
	f.Add(newKey(f).Public().PEM())
	f.Fuzz(func(t *testing.T, text []byte) {
		p, err := ParsePEM(text)
		if err != nil {
			return
		}
		if again, err := ParsePEM(p.PEM()); err != nil || again.ID() != p.ID() {
			t.Fatalf("does not survive re-encoding: %v", err)
		}
	})
}

func BenchmarkMLDSA(b *testing.B) {
	k, message := newKey(b), make([]byte, 200)
	sig := fixture.Must(k.Sign("roots", message))(b)
	b.Run("sign", func(b *testing.B) {
		for b.Loop() {
			message[0]++
			if _, err := k.Sign("roots", message); err != nil {
				b.Fatal(err)
			}
		}
	})
	message[0] = 0
	b.Run("verify", func(b *testing.B) {
		for b.Loop() {
			if !k.Public().Verify("roots", message, sig) {
				b.Fatal("does not verify")
			}
		}
	})
}
