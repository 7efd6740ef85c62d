package azure_test

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
)

// recordedParavisors are the families of Microsoft's paravisor in recorded evidence.
var recordedParavisors = []attest.UVMClaims{
	{DID: azure.MicrosoftDID, Feed: "01232000000000000000000000000000", SVN: "65547"},
	{DID: azure.MicrosoftDID, Feed: "02212000000000000000000000000000", SVN: "10"},
}

// recordings have the data of their quotes.
var recordings = map[string]string{
	"azure-snp-genoa":       "0218488bae25d2509232bf676f1a66a30d7372add909109b36016ef136f2938ca05475f8b46094de6b64270ea35d950f",
	"azure-snp-milan-svn10": hex.EncodeToString([]byte("challenge")),
}

var recordedVerifier = &azure.Verifier{SNP: &snp.Verifier{
	Now: func() time.Time { return time.Date(2026, 7, 1, 0, 0, 0, 0, time.UTC) },
}}

func recorded(t testing.TB, name string) *attest.Evidence {
	read := func(file string) []byte { return fixture.Read(t, "clouds", name, file) }
	chain := azure.Chain{
		Paravisor: *fixture.Must(azure.ParseParavisor(read("hcl.bin")))(t),
		Quote: azure.Quote{
			Message: read("tpm-quote.bin"), Signature: read("tpm-signature.bin"),
			PCRs: read("pcrs-sha256.bin"),
		},
	}
	return &attest.Evidence{
		Format: attest.FormatAzureSNP, Quote: chain.Encode(), Endorsements: read("amd.pem"),
	}
}

func TestRecordingsVerify(t *testing.T) {
	for name, data := range recordings {
		c := fixture.Must(recordedVerifier.Verify(recorded(t, name)))(t, name)
		fixture.Equal(t, hex.EncodeToString(bytes.TrimRight(c.ReportData[:], "\x00")), data)
		pcrs := fixture.Read(t, "clouds", name, "pcrs-sha256.bin")
		fixture.Equal(t, c.HostData,
			azure.HostData(azure.EmptyPCR2(), [32]byte(pcrs[4*32:]), [32]byte(pcrs[9*32:])))
		if !slices.Contains(recordedParavisors, *c.UVM) {
			t.Errorf("%s: %+v is not known", name, c.UVM)
		}
	}
}

// forEachFlip calls f while b differs in one bit: a bit of one byte in every few, or every bit with
// FLIP=all (make flip).
func forEachFlip(b []byte, every int, f func(at, bit int)) {
	first, bits := rand.IntN(every), 1
	if os.Getenv("FLIP") == "all" {
		first, every, bits = 0, 1, 8
	}
	for at := first; at < len(b); at += every {
		for bit := range bits {
			bit = (bit + at/every) % 8
			b[at] ^= 1 << bit
			f(at, bit)
			b[at] ^= 1 << bit
		}
	}
}

func TestFlippedBitsAreDetected(t *testing.T) {
	s := newScenario(t)
	flipEvidence(t, "minted", s.verifier(), s.evidence(t))
	for name := range recordings {
		if len(fixture.Optional(t, "clouds/"+name)) > 0 {
			flipEvidence(t, name, recordedVerifier, recorded(t, name))
		}
	}
}

func flipEvidence(t *testing.T, name string, v *azure.Verifier, e *attest.Evidence) {
	for part, c := range map[string]struct {
		bytes []byte
		every int
	}{"quote": {e.Quote, 11}, "endorsements": {e.Endorsements, 101}} {
		forEachFlip(c.bytes, c.every, func(at, bit int) {
			if _, err := v.Verify(e); err == nil {
				t.Errorf("%s: bit %d of byte %d of the %s is not covered", name, bit, at, part)
			}
		})
	}
	fixture.Must(v.Verify(e))(t, "after the last flip was undone")
}

func TestEveryLengthIsRefused(t *testing.T) {
	whole := newScenario(t).evidence(t).Quote
	for n := range whole {
		if _, err := azure.ParseChain(whole[:n]); err == nil {
			t.Errorf("the first %d bytes are evidence", n)
		}
	}
	fixture.Fails(t, fixture.Err(azure.ParseChain(append(whole, 0))), "this is not")
}
