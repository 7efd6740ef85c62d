package share

import (
	"bytes"
	"crypto/rand"
	"errors"
	"slices"
	"testing"
	"testing/iotest"

	"concordat/tests/fixture"
)

func TestVerifiableShares(t *testing.T) {
	for _, c := range []struct{ threshold, n int }{{1, 1}, {1, 3}, {2, 3}, {3, 3}, {5, 9}} {
		shares, full, commitments, key, err := SplitVerifiable(c.threshold, c.n, rand.Reader)
		if err != nil || len(shares) != c.n || len(commitments) != 32*c.threshold {
			t.Fatalf("%+v: %d shares, %d bytes of commitments, %v", c, len(shares),
				len(commitments), err)
		}
		for i, s := range append(slices.Clone(shares), full) {
			fixture.NoError(t, Verify(s, commitments), c, "share", i)
			for _, at := range []int{0, 4, 20} {
				bad := bytes.Clone(s)
				bad[at] ^= 8 // another index; another value
				if err := Verify(bad, commitments); !errors.Is(err, ErrNotInSplit) &&
					!errors.Is(err, ErrMalformed) {
					if c.threshold == 1 && at == 0 {
						continue // all shares of a threshold of one are the secret
					}
					t.Errorf("%+v: share %d with another byte %d: %v", c, i, at, err)
				}
			}
		}
		last := shares[c.n-c.threshold:]
		fixture.Returns(Combine(last, c.threshold))(t, key, c, "the last shares give another key")
		if got, err := Combine([][]byte{shares[0], full}, c.threshold); err != nil || got != key ||
			!IsFullKey(full) || IsFullKey(shares[0]) {
			t.Errorf("%+v: the full key gives another one: %v", c, err)
		}
		if c.threshold > 1 {
			fixture.Fails(t, fixture.Err(Combine(shares[1:c.threshold], c.threshold)), ErrTooFew, c,
				"too few")
			last[0] = last[1]
			fixture.Fails(t, fixture.Err(Combine(last, c.threshold)), ErrDuplicate, c, "one twice")
		}
	}
}

func TestVerifiableRefusals(t *testing.T) {
	shares, _, commitments, _, err := SplitVerifiable(2, 3, rand.Reader)
	fixture.Check(t, err)
	others, _, _, _, err := SplitVerifiable(2, 3, rand.Reader)
	fixture.Check(t, err)
	fixture.Fails(t, Verify(others[0], commitments), ErrNotInSplit, "a share of another split")
	fixture.Fails(t, Verify(make([]byte, Size), commitments), ErrMalformed,
		"a share of CCF's format")
	for _, bad := range [][]byte{nil, commitments[1:], bytes.Repeat([]byte{255}, 64)} {
		fixture.Fails(t, Verify(shares[0], bad), ErrCommitments, "commitments", bad)
	}
	ccf, _, _, err := Split(2, 3, rand.Reader)
	fixture.Check(t, err)
	for _, mixed := range [][][]byte{{shares[0], ccf[1]}, {ccf[0], shares[1]}} {
		fixture.Fails(t, fixture.Err(Combine(mixed, 2)), ErrMalformed, "two formats")
	}
	if _, _, _, _, err := SplitVerifiable(4, 3, rand.Reader); !errors.Is(err, ErrThreshold) {
		t.Errorf("threshold above the number: %v", err)
	}
	if _, _, _, _, err := SplitVerifiable(2, 3,
		iotest.ErrReader(errors.New("no randomness"))); err == nil {
		t.Error("shares without randomness")
	}
}

func FuzzVerify(f *testing.F) {
	shares, full, commitments, _, err := SplitVerifiable(2, 3, rand.Reader)
	fixture.Check(f, err)
	dealt := append(shares, full)
	f.Add(shares[0], commitments)
	f.Add(full, commitments[:32])
	f.Fuzz(func(t *testing.T, share, c []byte) {
		_, _ = Combine([][]byte{share, shares[1]}, 2)
		if Verify(share, c) == nil && bytes.Equal(c, commitments) &&
			!slices.ContainsFunc(dealt, func(b []byte) bool { return bytes.Equal(b, share) }) {
			t.Fatal("a share that was not dealt passes")
		}
	})
}

func BenchmarkShares(b *testing.B) {
	b.Run("ccf", func(b *testing.B) {
		for b.Loop() {
			if _, _, _, err := Split(3, 5, rand.Reader); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("verifiable", func(b *testing.B) {
		for b.Loop() {
			if _, _, _, _, err := SplitVerifiable(3, 5, rand.Reader); err != nil {
				b.Fatal(err)
			}
		}
	})
	shares, _, commitments, _, err := SplitVerifiable(3, 5, rand.Reader)
	fixture.Check(b, err)
	b.Run("check", func(b *testing.B) {
		for b.Loop() {
			if err := Verify(shares[0], commitments); err != nil {
				b.Fatal(err)
			}
		}
	})
}
