package keys

import (
	"bytes"
	"crypto"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"testing"

	"concordat/tests/fixture"
)

func flipped(b []byte, at int) []byte {
	b = bytes.Clone(b)
	b[at] ^= 1
	return b
}

// TestMessages also runs in WebAssembly. There WebCrypto must accept the good signatures by itself.
func TestMessages(t *testing.T) {
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		key := fixture.Must(Generate(curve, rand.Reader))(t)
		v := NewVerifier(key.Public())
		other := NewVerifier(fixture.Must(Generate(curve, rand.Reader))(t).Public())
		message, h := []byte("two halves of a root"), Hash(curve).New()
		h.Write(message)
		raw := fixture.Must(key.SignRaw(rand.Reader, h.Sum(nil)))(t)
		digest := sha256.Sum256(message)
		root := digest[:]
		der := fixture.Must(key.SignDigestDER(rand.Reader, root))(t)

		fixture.Equal(t, v.VerifyMessage(message, raw), true)
		fixture.Equal(t, v.VerifyDigestOf(message, root, der), true)
		fixture.Equal(t, v.uses.Load() == 0, inBrowser || !v.canUseTable, "Go verified nothing")
		fixture.Equal(t, v.VerifyDigestOf(nil, root, der), true, "without the message")
		fixture.Equal(t, browserAccepts(v.pub, Hash(curve), message, raw), inBrowser)
		for what, valid := range map[string]bool{
			"another message": v.VerifyMessage(flipped(message, 0), raw),
			"another r":       v.VerifyMessage(message, flipped(raw, 9)),
			"another s":       v.VerifyMessage(message, flipped(raw, len(raw)-1)),
			"zeros":           v.VerifyMessage(message, make([]byte, len(raw))),
			"a short one":     v.VerifyMessage(message, raw[1:]),
			"another key":     other.VerifyMessage(message, raw),
			"no key":          NewVerifier(nil).VerifyMessage(message, raw),
			"another root":    v.VerifyDigestOf(message, flipped(root, 0), der),
			"DER: another s":  v.VerifyDigestOf(message, root, flipped(der, len(der)-1)),
			"DER: a tail":     v.VerifyDigestOf(message, root, append(bytes.Clone(der), 0)),
			"DER: other key":  other.VerifyDigestOf(message, root, der),
			"DER: no key":     NewVerifier(nil).VerifyDigestOf(message, root, der),
			"an unknown hash": browserAccepts(v.pub, crypto.MD5, message, raw),
		} {
			if valid {
				t.Errorf("%s: %s is accepted", curve.Params().Name, what)
			}
		}
	}
}
