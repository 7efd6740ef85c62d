package dcap

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// byteRange is a range of bytes, the end not included.
type byteRange struct{ from, to int }

func inRanges(spans []byteRange, i int) bool {
	return slices.ContainsFunc(spans, func(s byteRange) bool { return s.from <= i && i < s.to })
}

// undetectedFlips changes one bit at a time and restores it: every bit in these spans, and a number
// of others anywhere else. It returns the bytes in which a change is accepted.
func undetectedFlips(b []byte, every []byteRange, others int,
	accepted func([]byte) bool) (uncovered []int) {
	flip := func(i, bit int) {
		b[i] ^= 1 << bit
		if accepted(b) && !slices.Contains(uncovered, i) {
			uncovered = append(uncovered, i)
		}
		b[i] ^= 1 << bit
	}
	for _, s := range every {
		for i := s.from; i < s.to; i++ {
			for bit := range 8 {
				flip(i, bit)
			}
		}
	}
	random := rand.New(rand.NewPCG(7, 7))
	for tried := 0; tried < others; {
		if i := random.IntN(len(b)); !inRanges(every, i) {
			flip(i, random.IntN(8))
			tried++
		}
	}
	slices.Sort(uncovered)
	return uncovered
}

func indexes(spans []byteRange) (out []int) {
	for _, s := range spans {
		for i := s.from; i < s.to; i++ {
			out = append(out, i)
		}
	}
	return out
}

// Any changed bit in a quote is refused. In collateral only the data about how the file was written
// may change. The test tries all bits of one quote except its certificates, all of the files'
// headers, and 10,000 of the rest.
func TestEveryFlippedBitIsDetected(t *testing.T) {
	pointers := make([]byteRange, 7) // of the process that wrote the dump
	for i := range pointers {
		pointers[i] = byteRange{8 + 16*i, 16 + 16*i}
	}
	for _, c := range []struct {
		quote, set string
		at         time.Time
		whole      bool        // try each bit of the quote
		header     int         // of the file of collateral
		free       []byteRange // bytes in it that are neither signed nor read
	}{
		// the time of creation
		{"sgx/quote0.bin", "sgx/endorsements0.bin", time.Date(2025, 6, 1, 0, 0, 0, 0, time.UTC), true, 56, []byteRange{{12248, 12268}}},
		{"tdx/quote_v5.bin", "tdx/quote_v5.collateral.bin", time.Date(2026, 6, 20, 0, 0, 0, 0, time.UTC), false, 120, pointers},
	} {
		j := verification{
			Options: &Options{Root: Intel, Policy: Policy{Expired: true}},
			now:     c.at, links: SignatureCache{},
		}
		var certs []byte // unchanged, of the quote
		processor := func(b []byte) bool {
			q, err := ParseQuote(b)
			if err != nil {
				return false
			}
			if j.quote = q; certs != nil && bytes.Equal(q.Chain, certs) {
				key, err := j.chain.LeafKey()
				return err == nil && q.Verify(key) == nil
			}
			k := j
			return k.verifyPCKChain() == nil
		}
		q := fixture.Read(t, "attestation", c.quote)
		parsed := fixture.Must(ParseQuote(q))(t)
		if j.quote = parsed; j.verifyPCKChain() != nil {
			t.Fatalf("%s does not verify", c.quote)
		}
		certs = bytes.Clone(parsed.Chain)
		var every []byteRange
		if c.whole {
			every = []byteRange{
				{0, bytes.Index(q, certs)}, {bytes.Index(q, certs) + len(certs), len(q)},
			}
		}
		if got := undetectedFlips(q, every, 2500, processor); got != nil {
			t.Errorf("%s: changes at %d are accepted", c.quote, got)
		}
		j.quote = parsed
		platform := func(b []byte) bool {
			set, err := ParseCollateral(b)
			k := j
			return err == nil && k.verifyCollateral(set) == nil
		}
		set := fixture.Read(t, "attestation", c.set)
		if !platform(set) {
			t.Fatalf("%s does not verify", c.set)
		}
		if got, want := undetectedFlips(set, append(c.free, byteRange{0, c.header}), 2500,
			platform),
			indexes(c.free); !slices.Equal(got, want) {
			t.Errorf("%s: changes at %d are accepted, not at %d", c.set, got, want)
		}
	}
}

// Evidence that is cut anywhere is refused, and so is evidence with bytes after it.
func TestTruncated(t *testing.T) {
	for _, name := range []string{"sgx/quote0.bin", "tdx/quote_v4.bin", "tdx/quote_v5.bin"} {
		b := fixture.Read(t, "attestation", name)
		whole := 0
		for n := range b {
			if _, err := ParseQuote(b[:n]); err == nil {
				whole = n
			}
		}
		if name == "sgx/quote0.bin" && whole == len(b)-80 {
			whole = 0 // without its custom claims it is a quote about their digest
		}
		if _, err := ParseQuote(append(b, 1)); err == nil || whole != 0 {
			t.Errorf("%s: %d bytes are a quote, and one more is: %t", name, whole, err == nil)
		}
		if _, err := ParseQuote(append(b, make([]byte, MaxQuote)...)); err == nil {
			t.Errorf("%s is a quote with %d bytes", name, len(b)+MaxQuote)
		}
	}
	for _, name := range []string{"sgx/endorsements0.bin", "tdx/quote_v5.collateral.bin"} {
		b := fixture.Read(t, "attestation", name)
		for n := range b {
			if _, err := ParseCollateral(b[:n]); err == nil {
				t.Errorf("%s: %d of %d bytes are a set of collateral", name, n, len(b))
			}
		}
		for _, more := range []int{1, MaxCollateral} {
			if _, err := ParseCollateral(append(b, make([]byte, more)...)); err == nil {
				t.Errorf("%s is collateral with %d bytes more", name, more)
			}
		}
	}
}
