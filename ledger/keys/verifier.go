package keys

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/fips140"
	"crypto/sha256"
	"maps"
	"sync"
	"sync/atomic"

	"golang.org/x/crypto/cryptobyte"
	"golang.org/x/crypto/cryptobyte/asn1"

	"concordat/ledger/keys/internal/p384"
)

const (
	// MaxVerifiers bounds the keys in a Verifiers, and so its memory: 608 KB for each frequently
	// used key on P-384. The signatures of a ledger are by its service and by one node at a time.
	MaxVerifiers = 16
	// usesBeforeTable is the number of signatures after which a key gets a table. A table costs
	// about as much as six verifications without one, and saves five sixths of each.
	usesBeforeTable = 8
	// maxIdleLookups is the number of lookups after which a Verifiers may drop a key that was not
	// among them, such as that of a former primary. To make its table again costs far less.
	maxIdleLookups = 1024
)

// Verifier checks many signatures of one key. On P-384 it is about five times as fast as
// VerifyDigestDER and VerifyRaw, after the first few signatures. On other curves it calls those.
// The results never differ. It is safe for concurrent use.
type Verifier struct {
	pub         *ecdsa.PublicKey
	canUseTable bool // the key is on P-384, and FIPS mode is off

	idOnce sync.Once
	id     string

	uses  atomic.Int64
	table atomic.Pointer[p384.Table]
}

// NewVerifier returns a Verifier for a key, which must not change afterwards. It does no work yet.
// Without a key, or with one that is not a point of its curve, every signature is invalid.
func NewVerifier(pub *ecdsa.PublicKey) *Verifier {
	// In FIPS 140-3 mode only the standard library's validated module may be used.
	return &Verifier{
		pub: pub, canUseTable: pub != nil && pub.Curve == elliptic.P384() && !fips140.Enabled(),
	}
}

// Public returns the key. The caller must not change it.
func (v *Verifier) Public() *ecdsa.PublicKey { return v.pub }

// ID returns the key's id, as PrivateKey.ID does; "" when it has none.
func (v *Verifier) ID() string {
	v.idOnce.Do(func() {
		if v.pub == nil {
			return
		}
		if spki, err := MarshalSPKI(v.pub); err == nil {
			v.id = NodeID(spki)
		}
	})
	return v.id
}

// VerifyDigestDER checks an ASN.1 signature over a digest that is not hashed again.
func (v *Verifier) VerifyDigestDER(digest, der []byte) bool {
	table := v.precomputedTable()
	if table == nil {
		return VerifyDigestDER(v.pub, digest, der)
	}
	r, s, ok := parseDER(der)
	return ok && table.Verify(digest, r, s)
}

// VerifyRaw checks a P1363 signature; the length must be exactly twice the width of
// the curve.
func (v *Verifier) VerifyRaw(digest, sig []byte) bool {
	table := v.precomputedTable()
	if table == nil {
		return VerifyRaw(v.pub, digest, sig)
	}
	return len(sig) == 2*p384.Size && table.Verify(digest, sig[:p384.Size], sig[p384.Size:])
}

// VerifyMessage checks a P1363 signature over a message, with the hash function of the key's curve.
func (v *Verifier) VerifyMessage(message, sig []byte) bool {
	if v.pub == nil || Hash(v.pub.Curve) == 0 {
		return false
	}
	hash := Hash(v.pub.Curve)
	if browserAccepts(v.pub, hash, message, sig) {
		return true
	}
	h := hash.New()
	h.Write(message)
	return v.VerifyRaw(h.Sum(nil), sig)
}

// VerifyDigestOf has the result of VerifyDigestDER. In a browser it is faster if the digest is the
// SHA-256 of message, because WebCrypto takes no digests.
func (v *Verifier) VerifyDigestOf(message, digest, der []byte) bool {
	if inBrowser && v.pub != nil {
		sum := sha256.Sum256(message)
		sig, err := RawFromDER(v.pub.Curve, der)
		if err == nil && bytes.Equal(sum[:], digest) &&
			browserAccepts(v.pub, crypto.SHA256, message, sig) {
			return true
		}
	}
	return v.VerifyDigestDER(digest, der)
}

// parseDER accepts the same as crypto/ecdsa: two numbers that are not negative, in their only DER
// encoding, and nothing else.
func parseDER(der []byte) (r, s []byte, ok bool) {
	in, pair := cryptobyte.String(der), cryptobyte.String(nil)
	ok = in.ReadASN1(&pair, asn1.SEQUENCE) && in.Empty() &&
		pair.ReadASN1Integer(&r) && pair.ReadASN1Integer(&s) && pair.Empty()
	return r, s, ok
}

// precomputedTable returns the table, nil while there is none. One caller makes it, once the key
// was used often enough. Others do not wait for it.
func (v *Verifier) precomputedTable() *p384.Table {
	if !v.canUseTable {
		return nil
	}
	if table := v.table.Load(); table != nil {
		return table
	}
	if v.uses.Add(1) != usesBeforeTable {
		return nil
	}
	point, err := v.pub.Bytes()
	if err != nil {
		return nil // not a point of the curve; crypto/ecdsa reports it each time
	}
	table, err := p384.NewTable(point)
	if err != nil {
		return nil // never after pub.Bytes, and without a table everything still works
	}
	v.table.Store(table)
	return table
}

// Verifiers caches a Verifier for each of the most recently used keys, at most MaxVerifiers. The
// zero value is ready and safe for concurrent use.
type Verifiers struct {
	mu    sync.Mutex
	clock int64
	// by the uncompressed point, whose length identifies the curve
	byPoint map[string]*cachedVerifier
}

type cachedVerifier struct {
	*Verifier
	lastUse int64 // by clock
}

// Of returns the Verifier of a key, which must not change afterwards.
func (c *Verifiers) Of(pub *ecdsa.PublicKey) *Verifier {
	if pub == nil {
		return NewVerifier(nil)
	}
	point, err := pub.Bytes()
	if err != nil {
		return NewVerifier(pub) // not a point: every signature is invalid, so it is not cached
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.clock++; c.clock%maxIdleLookups == 0 {
		maps.DeleteFunc(c.byPoint, func(_ string, v *cachedVerifier) bool {
			return c.clock-v.lastUse > maxIdleLookups
		})
	}
	v, ok := c.byPoint[string(point)]
	if !ok {
		v = &cachedVerifier{Verifier: NewVerifier(pub)}
		c.insertEvicting(string(point), v)
	}
	v.lastUse = c.clock
	return v.Verifier
}

// insertEvicting caches one more key. If the cache is full, it evicts the least recently used one.
func (c *Verifiers) insertEvicting(point string, v *cachedVerifier) {
	if c.byPoint == nil {
		c.byPoint = make(map[string]*cachedVerifier, MaxVerifiers)
	}
	if len(c.byPoint) >= MaxVerifiers {
		oldest, at := "", c.clock
		for p, other := range c.byPoint {
			if other.lastUse < at {
				oldest, at = p, other.lastUse
			}
		}
		delete(c.byPoint, oldest)
	}
	c.byPoint[point] = v
}
