package p384

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/binary"
	"fmt"
	"math/big"
	"math/rand/v2"
	"sync"
	"testing"

	"filippo.io/nistec"

	"concordat/tests/fixture"
)

var (
	curve = elliptic.P384()
	n     = curve.Params().N
	one   = big.NewInt(1)
)

// seededRand returns the same random numbers in every run.
type seededRand struct{ *rand.ChaCha8 }

func newSeededRand(seed string) seededRand {
	return seededRand{rand.NewChaCha8(sha256.Sum256([]byte(seed)))}
}

func (c seededRand) bytes(n int) []byte {
	b := make([]byte, n)
	_, _ = c.Read(b)
	return b
}

// scalar returns a number from 1 to n-1.
func (c seededRand) scalar() *big.Int {
	x := new(big.Int).SetBytes(c.bytes(Size))
	return x.Mod(x, new(big.Int).Sub(n, one)).Add(x, one)
}

// point returns k·G, computed by the standard library.
func point(t testing.TB, k *big.Int) *nistec.P384Point {
	t.Helper()
	p := fixture.Must(nistec.NewP384Point().ScalarBaseMult(new(big.Int).Mod(k,
		n).FillBytes(make([]byte, Size))))(t)
	return p
}

// verifierPair are the two verifiers of one key.
type verifierPair struct {
	pub   *ecdsa.PublicKey
	table *Table
}

func newVerifierPair(t testing.TB, key []byte) verifierPair {
	t.Helper()
	table := fixture.Must(NewTable(key))(t)
	pub := fixture.Must(ecdsa.ParseUncompressedPublicKey(curve, key))(t)
	return verifierPair{pub, table}
}

// verdict returns the common result of both verifiers, and fails when they differ.
func (b verifierPair) verdict(t testing.TB, digest []byte, r, s *big.Int) bool {
	t.Helper()
	want := ecdsa.Verify(b.pub, digest, r, s)
	if got := b.table.Verify(digest, r.Bytes(), s.Bytes()); got != want {
		t.Fatalf("key %x\ndigest %x\nr %x\ns %x\nthis package says %v, crypto/ecdsa %v",
			b.table.rows[0][0].Bytes(), digest, r, s, got, want)
	}
	return want
}

func (b verifierPair) mustBe(t testing.TB, want bool, why string, digest []byte, r, s *big.Int) {
	t.Helper()
	if b.verdict(t, digest, r, s) != want {
		t.Errorf("%s: %v, want %v\ndigest %x\nr %x\ns %x", why, !want, want, digest, r, s)
	}
}

// Checks random signatures and small changes of them.
func TestVerdictsAreThoseOfTheStandardLibrary(t *testing.T) {
	keys, signatures := 16, 14
	if testing.Short() {
		keys, signatures = 2, 7
	}
	random := newSeededRand("verdicts")
	for k := range keys {
		d := random.scalar()
		b := newVerifierPair(t, point(t, d).Bytes())
		for i := range signatures {
			digest := random.bytes([]int{48, 32, 64, 20, 1, 47, 49}[i%7])
			r, s := sign(t, d, digest, random.scalar())
			b.mustBe(t, true, fmt.Sprintf("key %d, signature %d", k, i), digest, r, s)
			checkNeighbours(t, b, random, digest, r, s)
		}
	}
}

// sign makes a signature with a chosen nonce, by the textbook. It is for tests only.
func sign(t testing.TB, d *big.Int, digest []byte, nonce *big.Int) (r, s *big.Int) {
	t.Helper()
	x := fixture.Must(point(t, nonce).BytesX())(t)
	r = new(big.Int).SetBytes(x)
	r.Mod(r, n)
	e := new(big.Int).SetBytes(digest[:min(len(digest), Size)])
	s = new(big.Int).Mul(r, d)
	s.Add(s, e).Mul(s, new(big.Int).ModInverse(nonce, n)).Mod(s, n)
	return r, s
}

// checkNeighbours checks all signatures that differ from a valid one in one step.
func checkNeighbours(t *testing.T, b verifierPair, random seededRand, digest []byte,
	r, s *big.Int) {
	t.Helper()
	b.mustBe(t, true, "the twin of s", digest, r, new(big.Int).Sub(n, s))
	b.mustBe(t, false, "r and s exchanged", digest, s, r)
	b.mustBe(t, false, "another r", digest, flip(random, r), s)
	b.mustBe(t, false, "another s", digest, r, flip(random, s))
	b.mustBe(t, false, "the negative of r", digest, new(big.Int).Sub(n, r), s)
	b.mustBe(t, false, "r+n", digest, new(big.Int).Add(r, n), s)
	b.mustBe(t, false, "s+n", digest, r, new(big.Int).Add(s, n))
	b.verdict(t, random.bytes(Size), random.scalar(), random.scalar())
	if m := min(len(digest), Size); m > 0 {
		other := bytes.Clone(digest)
		other[int(random.Uint64()%uint64(m))] ^= 1 << (random.Uint64() % 8)
		b.mustBe(t, false, "another digest", other, r, s)
		b.mustBe(t, len(digest) >= Size, "a longer digest", append(bytes.Clone(digest), 1), r, s)
		b.mustBe(t, len(digest) > Size, "a shorter digest", digest[:len(digest)-1], r, s)
	}
}

func flip(random seededRand, x *big.Int) *big.Int {
	bit := int(random.Uint64() % 384)
	return new(big.Int).SetBit(x, bit, 1-x.Bit(bit))
}

// Tries every pair of the edges of the range.
func TestNumbersOutOfRangeAreRefused(t *testing.T) {
	random := newSeededRand("range")
	d := random.scalar()
	b := newVerifierPair(t, point(t, d).Bytes())
	digest := random.bytes(Size)
	r, s := sign(t, d, digest, random.scalar())
	p := curve.Params().P
	edges := []*big.Int{new(big.Int), one, big.NewInt(2), new(big.Int).Sub(n, one), n,
		new(big.Int).Add(n, one), new(big.Int).Sub(p, one), p,
		new(big.Int).Add(p, one), new(big.Int).Lsh(n, 1),
		new(big.Int).Sub(new(big.Int).Lsh(one, 384), one), new(big.Int).Lsh(one, 384),
		new(big.Int).Lsh(one, 1000)}
	for _, x := range edges {
		b.mustBe(t, false, "r at an edge", digest, x, s)
		b.mustBe(t, false, "s at an edge", digest, r, x)
		for _, y := range edges {
			b.mustBe(t, false, "both at an edge", digest, x, y)
		}
	}
	if !b.table.Verify(digest, append(make([]byte, Size-len(r.Bytes())), r.Bytes()...),
		s.FillBytes(make([]byte, Size))) {
		t.Error("zeros in front of a number must not matter as long as it fits")
	}
}

// craftSignature makes a signature for chosen u1 and u2. Since R = (u1 + u2·d)·G is known, r is its
// x, s = r/u2 and e = u1·s.
func craftSignature(t *testing.T, u1, u2, d *big.Int) (digest []byte, r, s *big.Int,
	infinite bool) {
	t.Helper()
	k := new(big.Int).Mul(u2, d)
	k.Add(k, u1).Mod(k, n)
	if infinite = k.Sign() == 0; infinite {
		r = new(big.Int).SetBytes(newSeededRand("infinite").bytes(47)) // any number: no r can be right
	} else {
		x := fixture.Must(point(t, k).BytesX())(t)
		r = new(big.Int).SetBytes(x)
		r.Mod(r, n)
	}
	digest, s = fromScalars(u1, u2, r)
	return digest, r, s, infinite
}

func fromScalars(u1, u2, r *big.Int) (digest []byte, s *big.Int) {
	s = new(big.Int).ModInverse(u2, n)
	s.Mul(s, r).Mod(s, n)
	e := new(big.Int).Mul(u1, s)
	return e.Mod(e, n).FillBytes(make([]byte, Size)), s
}

// Chooses u1, u2 and the key so that the two parts of the sum are equal, opposite, infinite or
// neighbours, and that windows have the largest and smallest digits.
func TestEverySum(t *testing.T) {
	infinite := 0
	ds := keysForSums()
	if testing.Short() {
		ds = ds[:2]
	}
	for _, d := range ds {
		b := newVerifierPair(t, point(t, d).Bytes())
		for _, u2 := range scalarsForSums() {
			same := new(big.Int).Mul(u2, d)
			opposite := new(big.Int).Neg(same)
			for _, u1 := range []*big.Int{
				new(big.Int), same, opposite, new(big.Int).Add(opposite, one), u2, one,
				big.NewInt(halfWindow + 1),
			} {
				if b.checkCrafted(t, d, u1, u2) {
					infinite++
				}
			}
		}
	}
	if infinite == 0 {
		t.Error("no sum was infinite")
	}
}

// Makes the sum equal to the point that the next addition adds, and to its opposite, at each of the
// windows. All digits of u2 are 1.
func TestEveryWindow(t *testing.T) {
	u2 := new(big.Int)
	for i := range windows - 1 {
		u2.SetBit(u2, i*windowBits, 1)
	}
	d := newSeededRand("window").scalar()
	b := newVerifierPair(t, point(t, d).Bytes())
	for i := range windows - 1 {
		next := new(big.Int).Lsh(one, uint(i*windowBits))
		before := new(big.Int).Mod(u2, next)
		for _, sum := range []*big.Int{next, new(big.Int).Neg(next), new(big.Int)} {
			u1 := new(big.Int).Sub(sum, before)
			b.checkCrafted(t, d, u1.Mul(u1, d), u2)
		}
	}
}

// checkCrafted makes a signature from u1 and u2, checks it, and reports whether its sum is
// infinite.
func (b verifierPair) checkCrafted(t *testing.T, d, u1, u2 *big.Int) bool {
	t.Helper()
	u1 = new(big.Int).Mod(u1, n)
	digest, r, s, infinite := craftSignature(t, u1, u2, d)
	b.mustBe(t, !infinite, fmt.Sprintf("d %x u1 %x u2 %x", d, u1, u2), digest, r, s)
	return infinite
}

// keysForSums returns private keys whose multiples meet those of G.
func keysForSums() []*big.Int {
	ds := []*big.Int{
		one, big.NewInt(2), big.NewInt(halfWindow), new(big.Int).ModInverse(big.NewInt(2), n),
	}
	for _, d := range ds {
		ds = append(ds, new(big.Int).Sub(n, d))
	}
	return append(ds, new(big.Int).Lsh(one, windowBits), newSeededRand("key").scalar())
}

// scalarsForSums returns numbers with the largest and smallest digits, in one window and in all,
// and random numbers with their opposites.
func scalarsForSums() (out []*big.Int) {
	for _, digit := range []int64{
		1, 2, halfWindow - 1, halfWindow, halfWindow + 1, 2*halfWindow - 1,
	} {
		single, all := big.NewInt(digit), new(big.Int)
		for i := range windows {
			all.Add(all, new(big.Int).Lsh(single, uint(i*windowBits)))
		}
		out = append(out, single, all.Mod(all, n), new(big.Int).Sub(n, single))
	}
	for bit := 377; bit < 384; bit++ { // the last windows
		out = append(out, new(big.Int).Mod(new(big.Int).Lsh(one, uint(bit)), n))
	}
	r := newSeededRand("scalars").scalar()
	return append(out, r, new(big.Int).Sub(n, r), new(big.Int).Rsh(n, 1))
}

// R is R.x modulo n, and R.x may be n or more. Such a point cannot be found as a multiple of G, but
// a key can be chosen for which it is the sum.
func TestCoordinatesAboveTheOrder(t *testing.T) {
	random := newSeededRand("above")
	found := 0
	for i := int64(0); found < 5; i++ {
		x := new(big.Int).Add(n, big.NewInt(i))
		point, err := nistec.NewP384Point().SetBytes(append([]byte{2},
			x.FillBytes(make([]byte, Size))...))
		if err != nil {
			continue // no point has this x
		}
		found++
		r, u1, u2 := big.NewInt(i), random.scalar(), random.scalar()
		b := newVerifierPair(t, keyFor(t, point, u1, u2).Bytes())
		if r.Sign() == 0 {
			digest, s := fromScalars(u1, u2, one)
			b.mustBe(t, false, "R.x = n", digest, r, s)
			continue
		}
		digest, s := fromScalars(u1, u2, r)
		b.mustBe(t, true, "R.x = n + r", digest, r, s)
		b.mustBe(t, false, "r not reduced", digest, x, s)
		b.mustBe(t, false, "r+1", digest, new(big.Int).Add(r, one), s)
	}
}

// keyFor returns the key Q with u1·G + u2·Q = R.
func keyFor(t *testing.T, sum *nistec.P384Point, u1, u2 *big.Int) *nistec.P384Point {
	t.Helper()
	rest := point(t, new(big.Int).Sub(n, u1))
	rest.Add(rest, sum)
	q := fixture.Must(nistec.NewP384Point().ScalarMult(rest,
		new(big.Int).ModInverse(u2, n).FillBytes(make([]byte, Size))))(t)
	return q
}

func TestOnlyPointsOfTheCurveAreKeys(t *testing.T) {
	good := point(t, newSeededRand("point").scalar())
	fixture.Must(NewTable(good.Bytes()))(t)
	off := good.Bytes()
	off[len(off)-1] ^= 1
	large := append([]byte{4}, bytes.Repeat([]byte{0xff}, 2*Size)...)
	zero := append([]byte{4}, make([]byte, 2*Size)...)
	hybrid := good.Bytes()
	hybrid[0] = 6
	for name, b := range map[string][]byte{
		"nothing": nil, "infinity": {0}, "a compressed point": good.BytesCompressed(),
		"a point off the curve": off, "coordinates above p": large,
		"zeros": zero, "a hybrid encoding": hybrid, "a byte too many": append(good.Bytes(), 0),
		"a byte less":      good.Bytes()[:2*Size],
		"a point of P-256": nistec.NewP256Point().SetGenerator().Bytes(),
	} {
		if _, err := NewTable(b); err != ErrPoint {
			t.Errorf("%s: %v, want ErrPoint", name, err)
		}
	}
}

// Compares entries with multiplications.
func TestTablesHoldMultiples(t *testing.T) {
	d := newSeededRand("table").scalar()
	table := fixture.Must(NewTable(point(t, d).Bytes()))(t)
	for i := range table.rows {
		for _, j := range []int{0, 1, i % halfWindow, halfWindow - 1} {
			k := new(big.Int).Lsh(big.NewInt(int64(j+1)), uint(i*windowBits))
			if table.rows[i][j].Equal(point(t, k.Mul(k, d))) != 1 ||
				generatorTable().rows[i][j].Equal(point(t,
					k.Lsh(big.NewInt(int64(j+1)), uint(i*windowBits)))) != 1 {
				t.Fatalf("entry %d of row %d", j, i)
			}
		}
	}
}

func TestTablesAreShared(t *testing.T) {
	random := newSeededRand("shared")
	d, digest := random.scalar(), random.bytes(Size)
	b := newVerifierPair(t, point(t, d).Bytes())
	r, s := sign(t, d, digest, random.scalar())
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			for range 20 {
				if other := []byte{byte(i)}; !b.table.Verify(digest, r.Bytes(), s.Bytes()) ||
					b.table.Verify(other, r.Bytes(), s.Bytes()) {
					t.Error("wrong verdict")
				}
			}
		})
	}
	wg.Wait()
}

// Compares verdicts. A signature is either taken as given, or made from two scalars so that it is
// valid unless the sum is infinite.
func FuzzVerify(f *testing.F) {
	sum := sha512.Sum384([]byte("digest"))
	f.Add(uint64(1), sum[:], []byte{1}, []byte{1}, true)
	f.Add(uint64(1), []byte{}, n.Bytes(), []byte{halfWindow}, true)
	f.Add(uint64(2), sum[:], n.Bytes(), bytes.Repeat([]byte{0xff}, Size), false)
	f.Add(uint64(9), sum[:32], []byte{0}, []byte{1}, false)
	f.Fuzz(func(t *testing.T, key uint64, digest, a, b []byte, craft bool) {
		if len(digest) > 200 || len(a) > 200 || len(b) > 200 {
			t.Skip()
		}
		d := big.NewInt(int64(key%64 + 1)) // small ones meet multiples of G
		if key >= 64 {
			d = newSeededRand(string(binary.BigEndian.AppendUint64(nil, key))).scalar()
		}
		keys := newVerifierPair(t, point(t, d).Bytes())
		r, s := new(big.Int).SetBytes(a), new(big.Int).SetBytes(b)
		if !craft {
			keys.verdict(t, digest, r, s)
			return
		}
		u1, u2 := r.Mod(r, n), s.Mod(s, n)
		if u2.Sign() == 0 {
			return
		}
		keys.checkCrafted(t, d, u1, u2)
	})
}

// Compare with crypto/ecdsa in one run: go test -bench . -cpu 1 ./ledger/keys/internal/p384
func BenchmarkVerify(b *testing.B) {
	random := newSeededRand("bench")
	d, digest := random.scalar(), random.bytes(Size)
	keys := newVerifierPair(b, point(b, d).Bytes())
	r, s := sign(b, d, digest, random.scalar())
	generatorTable()
	b.Run("table", func(b *testing.B) {
		for b.Loop() {
			if !keys.table.Verify(digest, r.Bytes(), s.Bytes()) {
				b.Fatal("refused")
			}
		}
	})
	b.Run("ecdsa", func(b *testing.B) {
		for b.Loop() {
			if !ecdsa.Verify(keys.pub, digest, r, s) {
				b.Fatal("refused")
			}
		}
	})
}

func BenchmarkNewTable(b *testing.B) {
	key := point(b, big.NewInt(12345)).Bytes()
	for b.Loop() {
		if _, err := NewTable(key); err != nil {
			b.Fatal(err)
		}
	}
}
