package snp_test

import (
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"concordat/node/attest"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
)

// forEachFlip calls f with copies of b that differ in one bit: a bit of one byte in every few, or
// every bit with FLIP=all (make flip).
func forEachFlip(b []byte, every int, f func(at, bit int, flipped []byte)) {
	first, bits := rand.IntN(every), 1
	if os.Getenv("FLIP") == "all" {
		first, every, bits = 0, 1, 8
	}
	for at := first; at < len(b); at += every {
		for bit := range bits {
			bit = (bit + at/every) % 8
			flipped := slices.Clone(b)
			flipped[at] ^= 1 << bit
			f(at, bit, flipped)
		}
	}
}

// acceptor reports whether a report verifies with these endorsements.
type acceptor func(quote, endorsements []byte) bool

// forEachEvidence runs a test on good evidence of a synthetic processor, and of a recorded one.
func forEachEvidence(t *testing.T, test func(*testing.T, *attest.Evidence, acceptor)) {
	run := func(name string, v *snp.Verifier, e *attest.Evidence) {
		t.Run(name, func(t *testing.T) {
			accepted := func(quote, endorsements []byte) bool {
				_, err := v.Verify(&attest.Evidence{
					Format: attest.FormatSNP, Quote: quote, Endorsements: endorsements,
				})
				return err == nil
			}
			fixture.Equal(t, accepted(e.Quote, e.Endorsements), true)
			test(t, e, accepted)
		})
	}
	p, now := mint(t, snp.Milan, false), fixedClock(mintedAt.AddDate(0, 1, 0))
	run("minted", &snp.Verifier{Now: now, Roots: p.Roots()}, attestTo(t, p, "key"))
	if len(fixture.Optional(t, "attestation/snp")) > 0 {
		run("recorded", &snp.Verifier{Now: fixedClock(recordedAt)}, recorded(t, "npm"))
	}
}

func TestEveryFlippedReportByteIsDetected(t *testing.T) { forEachEvidence(t, flipReport) }

func flipReport(t *testing.T, e *attest.Evidence, accepted acceptor) {
	forEachFlip(e.Quote, 1, func(at, bit int, flipped []byte) {
		if accepted(flipped, e.Endorsements) {
			t.Errorf("bit %d of byte %d of the report is not covered", bit, at)
		}
	})
}

func TestFlippedEndorsementBytesAreDetected(t *testing.T) { forEachEvidence(t, flipEndorsements) }

func flipEndorsements(t *testing.T, e *attest.Evidence, accepted acceptor) {
	forEachFlip(e.Endorsements, 13, func(at, bit int, flipped []byte) {
		if accepted(e.Quote, flipped) {
			t.Errorf("bit %d of byte %d of the endorsements is not covered: %q", bit, at,
				e.Endorsements[max(at-5, 0):at+1])
		}
	})
}

func TestEveryLengthIsRefused(t *testing.T) { forEachEvidence(t, cutEvidence) }

func cutEvidence(t *testing.T, e *attest.Evidence, accepted acceptor) {
	for n := range e.Quote {
		if accepted(e.Quote[:n], e.Endorsements) {
			t.Errorf("the first %d bytes are a report", n)
		}
	}
	if accepted(append(slices.Clone(e.Quote), 0), e.Endorsements) {
		t.Error("a report with something behind it is accepted")
	}
	last := len(e.Endorsements) - 2 // the last line's end is optional
	for n := 0; n < last; n += 7 {
		if accepted(e.Quote, e.Endorsements[:n]) {
			t.Errorf("the first %d bytes are endorsements", n)
		}
	}
}
