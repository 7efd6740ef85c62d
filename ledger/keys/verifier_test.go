package keys

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/fips140"
	"crypto/rand"
	"crypto/sha512"
	"encoding/binary"
	"errors"
	"math/big"
	"slices"
	"sync"
	"testing"

	"concordat/tests/fixture"
)

// warmVerifier returns a Verifier that has its table, if its curve has tables.
func warmVerifier(t testing.TB, k *PrivateKey) *Verifier {
	t.Helper()
	v := NewVerifier(k.Public())
	for range usesBeforeTable {
		if v.VerifyDigestDER([]byte("x"), nil) || v.VerifyRaw([]byte("x"), nil) {
			t.Fatal("no signature verifies")
		}
	}
	if tabled := k.ec.Curve == elliptic.P384() &&
		!fips140.Enabled(); (v.table.Load() != nil) != tabled {
		t.Fatalf("%s: a table: %v", k.ec.Curve.Params().Name, !tabled)
	}
	return v
}

// sameDER and sameRaw compare a Verifier with the standard library.
func sameDER(t *testing.T, v *Verifier, digest, der []byte) bool {
	t.Helper()
	want := ecdsa.VerifyASN1(v.Public(), digest, der)
	if got := v.VerifyDigestDER(digest, der); got != want {
		t.Errorf("the DER form %x over %x: %v, crypto/ecdsa says %v", der, digest, got, want)
	}
	return want
}

func sameRaw(t *testing.T, v *Verifier, digest, raw []byte) bool {
	t.Helper()
	n := coordinateSize(v.Public().Curve)
	want := len(raw) == 2*n && ecdsa.Verify(v.Public(), digest, new(big.Int).SetBytes(raw[:n]),
		new(big.Int).SetBytes(raw[n:]))
	if got := v.VerifyRaw(digest, raw); got != want {
		t.Errorf("the raw form %x over %x: %v, crypto/ecdsa says %v", raw, digest, got, want)
	}
	return want
}

func TestVerifiersOfEveryCurve(t *testing.T) {
	for _, curve := range curves {
		k := newKey(t, curve)
		v := warmVerifier(t, k)
		fixture.Equal(t, v.ID(), k.ID(), "id")
		// As numbers, an empty digest and a zero byte are the same.
		overZero := fixture.Must(k.SignDigestDER(rand.Reader, []byte{0}))(t)
		if sameDER(t, v, nil, overZero) ||
			sameRaw(t, v, nil, fixture.Must(RawFromDER(curve, overZero))(t)) {
			t.Errorf("%s: an empty digest is accepted", curve.Params().Name)
		}
		for _, size := range []int{1, 20, 32, 48, 64, 66, 100} {
			digest := slices.Repeat([]byte{0xa5}, size)
			der := fixture.Must(k.SignDigestDER(rand.Reader, digest))(t)
			raw := fixture.Must(RawFromDER(curve, der))(t)
			if !sameDER(t, v, digest, der) || !sameRaw(t, v, digest, raw) {
				t.Errorf("%s: a signature over %d bytes is refused", curve.Params().Name, size)
			}
			for i := range raw {
				other := bytes.Clone(raw)
				other[i] ^= 0x10
				if i%23 == 0 && sameRaw(t, v, digest, other) {
					t.Error("a changed signature is accepted")
				}
			}
			_ = sameRaw(t, v, digest, raw[1:]) ||
				sameRaw(t, v, digest, append(bytes.Clone(raw), 0)) || sameRaw(t, v, digest, nil)
		}
	}
}

// derInteger returns a DER INTEGER with these bytes, even if they are not allowed.
func derInteger(content ...byte) []byte { return append([]byte{2, byte(len(content))}, content...) }

func derSequence(parts ...[]byte) []byte {
	body := slices.Concat(parts...)
	if len(body) < 0x80 {
		return append([]byte{0x30, byte(len(body))}, body...)
	}
	return append([]byte{0x30, 0x81, byte(len(body))}, body...)
}

// Valid numbers are refused in encodings that are not DER, and so are numbers that no signature can
// have.
func TestOneEncodingIsAccepted(t *testing.T) {
	k := newKey(t, elliptic.P384())
	v := warmVerifier(t, k)
	digest := sha512.Sum384([]byte("strict"))
	der := fixture.Must(k.SignDigestDER(rand.Reader, digest[:]))(t)
	r, s, ok := parseDER(der)
	if !ok || !sameDER(t, v, digest[:], der) {
		t.Fatal("the good signature is refused")
	}
	R, S := derPositive(r), derPositive(s)
	body := slices.Concat(R, S)
	order := k.ec.Curve.Params().N.Bytes()
	for name, bad := range map[string][]byte{
		"nothing": nil, "no numbers": derSequence(), "one number": derSequence(R),
		"three numbers":      derSequence(R, S, derInteger(1)),
		"bytes behind it":    append(bytes.Clone(der), 0),
		"bytes inside of it": derSequence(R, S, []byte{0}), "cut off": der[:len(der)-1],
		"a set":                   append([]byte{0x31, byte(len(body))}, body...),
		"a length in long form":   append([]byte{0x30, 0x81, byte(len(body))}, body...),
		"a length in longer form": append([]byte{0x30, 0x82, 0, byte(len(body))}, body...),
		"no definite length":      slices.Concat([]byte{0x30, 0x80}, body, []byte{0, 0}),
		"r with a zero in front":  derSequence(derInteger(slices.Concat([]byte{0, 0}, r)...), S),
		"s with a zero in front":  derSequence(R, derInteger(slices.Concat([]byte{0, 0}, s)...)),
		"r is zero":               derSequence(derInteger(0), S),
		"s is zero":               derSequence(R, derInteger(0)),
		"r is empty":              derSequence(derInteger(), S),
		"s is empty":              derSequence(R, derInteger()),
		"r is negative":           derSequence(derInteger(0xff), S),
		"s is negative":           derSequence(R, derInteger(0x80, 1)),
		"r is n":                  derSequence(derPositive(order), S),
		"s is n":                  derSequence(R, derPositive(order)),
		"r is a text":             derSequence(append([]byte{4, byte(len(r))}, r...), S),
		"r is huge": derSequence(derInteger(slices.Repeat([]byte{0x7f}, 100)...),
			derInteger(1)),
	} {
		if bytes.Equal(bad, der) {
			t.Errorf("%s: it is the good signature", name)
		}
		if sameDER(t, v, digest[:], bad) {
			t.Errorf("%s: accepted", name)
		}
	}
}

// derPositive returns the INTEGER of a number that is not negative.
func derPositive(b []byte) []byte {
	if b[0] >= 0x80 {
		b = append([]byte{0}, b...)
	}
	return derInteger(b...)
}

// uncheckedKey returns a key that every parser would refuse.
func uncheckedKey(x, y *big.Int) *ecdsa.PublicKey {
	//lint:ignore SA1019 what this is for: a key that is none
	return &ecdsa.PublicKey{Curve: elliptic.P384(), X: x, Y: y}
}

func TestNoKeyVerifiesNothing(t *testing.T) {
	off, infinity := uncheckedKey(elliptic.P384().Params().Gx, big.NewInt(1)),
		uncheckedKey(new(big.Int), new(big.Int))
	k := newKey(t, elliptic.P384())
	der := fixture.Must(k.SignDigestDER(rand.Reader, []byte("digest")))(t)
	var cache Verifiers
	for _, pub := range []*ecdsa.PublicKey{nil, off, infinity} {
		for _, v := range []*Verifier{NewVerifier(pub), cache.Of(pub)} {
			for range 2 * usesBeforeTable {
				if v.VerifyDigestDER([]byte("digest"), der) ||
					v.VerifyRaw([]byte("digest"), make([]byte, 96)) {
					t.Fatal("verified without a key")
				}
			}
		}
	}
	fixture.Equal(t, len(cache.byPoint), 0, "places are taken by what is no key")
}

// Run with -race. Some goroutines use the key while others make its table.
func TestConcurrentTablePrecomputation(t *testing.T) {
	k := newKey(t, elliptic.P384())
	digest := sha512.Sum384([]byte("race"))
	raw := fixture.Must(k.SignRaw(rand.Reader, digest[:]))(t)
	var cache Verifiers
	var start, end sync.WaitGroup
	start.Add(1)
	for range 8 {
		end.Go(func() {
			start.Wait()
			for range usesBeforeTable {
				v := cache.Of(k.Public())
				if !v.VerifyRaw(digest[:], raw) || v.VerifyRaw(digest[1:], raw) {
					t.Error("wrong verdict")
				}
			}
		})
	}
	start.Done()
	end.Wait()
	if v := cache.Of(k.Public()); !fips140.Enabled() && v.table.Load() == nil {
		t.Error("the key was used often and has no table")
	}
}

// A key that is used all the time keeps its table.
func TestVerifiersEvictLeastRecentlyUsed(t *testing.T) {
	var cache Verifiers
	busy := newKey(t, elliptic.P384()).Public()
	kept := cache.Of(busy)
	first := newKey(t, elliptic.P384()).Public()
	cache.Of(first)
	for i := range 3 * MaxVerifiers {
		pub := newKey(t, curves[i%len(curves)]).Public()
		if v := cache.Of(pub); v != cache.Of(pub) {
			t.Fatal("a key was forgotten at once")
		} else if !v.Public().Equal(pub) {
			t.Fatal("a Verifier of another key")
		}
		if cache.Of(busy) != kept {
			t.Fatal("the busy key was forgotten")
		}
		if len(cache.byPoint) > MaxVerifiers {
			t.Fatalf("%d keys are remembered", len(cache.byPoint))
		}
	}
	point := fixture.Must(first.Bytes())(t)
	if _, ok := cache.byPoint[string(point)]; ok || len(cache.byPoint) != MaxVerifiers {
		t.Errorf("of the first key: %v; %d keys are remembered", ok, len(cache.byPoint))
	}
}

func TestVerifiersDropTheKeyOfAFormerPrimary(t *testing.T) {
	var cache Verifiers
	cache.Of(newKey(t, elliptic.P384()).Public())
	busy := newKey(t, elliptic.P384()).Public()
	kept := cache.Of(busy)
	for range 2 * maxIdleLookups {
		if cache.Of(busy) != kept {
			t.Fatal("the busy key was dropped")
		}
	}
	fixture.Equal(t, len(cache.byPoint), 1, "cached keys")
}

// Compares verdicts over any digest and any bytes as a signature.
func FuzzVerifier(f *testing.F) {
	// below n: its first bytes are not all ones
	d := sha512.Sum384([]byte("the same key in every run"))
	ec := fixture.Must(ecdsa.ParseRawPrivateKey(elliptic.P384(), d[:]))(f)
	k := fixture.Must(NewPrivateKey(ec))(f)
	v := warmVerifier(f, k)
	digest := sha512.Sum384([]byte("fuzz"))
	der := fixture.Must(k.SignDigestDER(rand.Reader, digest[:]))(f)
	f.Add(digest[:], der)
	f.Add(digest[:], derSequence(derInteger(1), derInteger(1)))
	f.Add([]byte{}, []byte{})
	f.Fuzz(func(t *testing.T, digest, sig []byte) {
		sameDER(t, v, digest, sig)
		sameRaw(t, v, digest, sig)
		if r, s, ok := parseDER(sig); ok && len(r) <= 48 && len(s) <= 48 {
			raw := make([]byte, 96)
			copy(raw[48-len(r):], r)
			copy(raw[96-len(s):], s)
			sameRaw(t, v, digest, raw)
		}
	})
}

// Measures one signature of a ledger, with and without a table: compare them within one run.
func BenchmarkVerifier(b *testing.B) {
	k := newKey(b, elliptic.P384())
	v := warmVerifier(b, k)
	digest := sha512.Sum384([]byte("bench"))
	der := fixture.Must(k.SignDigestDER(rand.Reader, digest[:]))(b)
	b.Run("Verifier", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if !v.VerifyDigestDER(digest[:], der) {
				b.Fatal("refused")
			}
		}
	})
	b.Run("VerifyDigestDER", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if !VerifyDigestDER(k.Public(), digest[:], der) {
				b.Fatal("refused")
			}
		}
	})
	var cache Verifiers
	b.Run("Verifiers.Of", func(b *testing.B) {
		for b.Loop() {
			cache.Of(k.Public())
		}
	})
}

func TestCheckedCachesOnlyValidSignatures(t *testing.T) {
	var c SignatureCache
	calls, bad := 0, errors.New("bad")
	check := func(err error) func() error { return func() error { calls++; return err } }
	good, other := CacheKey([]byte("k"), []byte("m")), CacheKey([]byte("km"), nil)
	for range 3 {
		fixture.Check(t, c.VerifyOnce(good, check(nil)))
		if err := c.VerifyOnce(other, check(bad)); err != bad {
			t.Fatalf("%v, want the error of the check", err)
		}
	}
	fixture.Equal(t, calls, 4, "checks, want one of the good and three of the bad signature")
	for i := range uint64(3 * MaxCachedSignatures) {
		_ = c.VerifyOnce(CacheKey(binary.LittleEndian.AppendUint64(nil, i)), check(nil))
	}
	if len(c.valid) > MaxCachedSignatures {
		t.Errorf("it remembers %d", len(c.valid))
	}
	calls = 0
	var none *SignatureCache
	_, _ = none.VerifyOnce(good, check(nil)), none.VerifyOnce(good, check(nil))
	fixture.Equal(t, calls, 2, "a nil one made", "checks")
}

func TestMemoHasBounds(t *testing.T) {
	var m Memo[int]
	text := func(i, size int) []byte {
		return binary.LittleEndian.AppendUint64(make([]byte, size-8), uint64(i))
	}
	for i := range 3 * MemoBytes / memoEntryOverhead {
		m.Put(text(i, 100), i)
		if v, ok := m.Get(text(i, 100)); !ok || v != i {
			t.Fatalf("%d: %d %v just after it was put", i, v, ok)
		}
	}
	if n := len(m.values); n == 0 || n > MemoBytes/(memoEntryOverhead+100) {
		t.Errorf("it remembers %d texts", n)
	}
	m.Put(text(1, maxMemoText+1), 1)
	if _, ok := m.Get(text(1, maxMemoText+1)); ok {
		t.Error("a text above the limit was remembered")
	}
	before := m.bytes
	again := bytes.Repeat([]byte("a"), maxMemoText)
	for i := range 10 {
		m.Put(again, i)
	}
	if v, _ := m.Get(again); v != 9 || m.bytes > before+maxMemoText+memoEntryOverhead {
		t.Errorf("the newest value is %d, and it counts %d bytes more", v, m.bytes-before)
	}
	var none *Memo[int]
	none.Put(again, 1)
	if _, ok := none.Get(again); ok {
		t.Error("a nil one remembers")
	}
}
