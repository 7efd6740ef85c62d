package snp_test

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/ledger/cose"
	"concordat/node/attest"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
)

const (
	aci  = "did:x509:0:sha256:I__iuL25oXEVFdTP_aBLx_eT1RPHbCQ_ECBQfYZpt9s::eku:1.3.6.1.4.1.311.76.59.1.2"
	feed = "ContainerPlat-AMD-UVM"
)

// recordedMachines has the endorsements of real machines, and their claims.
var recordedMachines = map[string]struct {
	claims      attest.UVMClaims
	measurement string
}{
	"int_svn.cose":   {attest.UVMClaims{DID: aci, Feed: feed, SVN: "102"}, "d0c9e2be22046e60779be88868cff64c2aa22047c15d3127ba495cee3fbc2854c5633f9da2096e6c64ae2b69bbff8082"},
	"rsa_test1.cose": {attest.UVMClaims{DID: aci, Feed: feed, SVN: "100"}, "02c3b0d5bf1d256fa4e3b5deefc07b55ff2f7029085ed350f60959140a1a51f1310753ba5ab2c03a0536b1c0c193af47"},
	"uvm_0.2.9.cose": {attest.UVMClaims{DID: aci, Feed: feed, SVN: "103"}, ""},
}

func measurement(t testing.TB, endorsement []byte) []byte {
	t.Helper()
	m := fixture.Must(cose.ParseSign1(endorsement))(t)
	_, rest, _ := strings.Cut(string(m.Payload), `launchmeasurement": "`)
	return fixture.Must(hex.DecodeString(rest[:96]))(t)
}

func TestRecordedEndorsements(t *testing.T) {
	seen := 0
	for _, name := range fixture.Glob(t, "attestation/uvm/*.cose") {
		want, ok := recordedMachines[filepath.Base(name)]
		if !ok {
			t.Errorf("%s is not expected", name)
			continue
		}
		seen++
		b := fixture.File(t, name)
		about := measurement(t, b)
		got, err := snp.VerifyUVM(b, about)
		if err != nil || *got != want.claims {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
		if want.measurement != "" && want.measurement != hex.EncodeToString(about) {
			t.Errorf("%s: it is about %x", name, about)
		}
		about[7] ^= 1
		fixture.Fails(t, fixture.Err(snp.VerifyUVM(b, about)), "another measurement", name,
			"for another machine")
	}
	fixture.Equal(t, seen, len(recordedMachines), "endorsements")
}

// Only the unsigned header may change (a time stamp, which is not used). The claims never do.
func TestFlippedUVMBytesAreDetected(t *testing.T) {
	for _, b := range uvmEndorsements(t) {
		flipUVM(t, b)
	}
}

// uvmEndorsements returns an endorsement of our own, and a recorded one.
func uvmEndorsements(t testing.TB) [][]byte {
	s := newSigner(t)
	payload := `{"x-ms-sevsnpvm-guestsvn": "7", "x-ms-sevsnpvm-launchmeasurement": "` +
		strings.Repeat("01", 48) + `"}`
	list := [][]byte{s.sign(t, s.legacyHeader(s.did+"::eku:1.2.3.4"), []byte(payload))}
	for _, path := range fixture.Optional(t, "attestation/uvm/int_svn.cose") {
		list = append(list, fixture.File(t, path))
	}
	return list
}

func flipUVM(t *testing.T, b []byte) {
	about := measurement(t, b)
	want := fixture.Must(snp.VerifyUVM(b, about))(t)
	m := fixture.Must(cose.ParseSign1(b))(t)
	first := bytes.Index(b, m.Protected) + len(m.Protected)
	unsigned := func(at int) bool { return at >= first && at < first+len(m.Unprotected) }
	every, bits := 37, 1
	if os.Getenv("FLIP") == "all" {
		every, bits = 1, 8
	}
	for at := rand.IntN(every); at < len(b); at += every {
		for bit := range bits {
			flipped := slices.Clone(b)
			flipped[at] ^= 1 << ((at/every + bit) % 8)
			got, err := snp.VerifyUVM(flipped, about)
			if err == nil && (!unsigned(at) || *got != *want) {
				t.Errorf("byte %d is not covered", at)
			}
		}
	}
	for n := 0; n < len(b); n += every {
		if _, err := snp.VerifyUVM(b[:n], about); err == nil {
			t.Errorf("the first %d bytes are an endorsement", n)
		}
	}
}

func FuzzVerify(f *testing.F) {
	var measurements [][]byte
	for _, b := range uvmEndorsements(f) {
		f.Add(b)
		measurements = append(measurements, measurement(f, b))
	}
	// Each process of the fuzzer mints another authority, so only the end of its DID is known.
	signers := []string{"::eku:1.2.3.4", aci}
	f.Fuzz(func(t *testing.T, b []byte) {
		for i, about := range measurements {
			c, err := snp.VerifyUVM(b, about)
			if err == nil && !strings.HasSuffix(c.DID, signers[i]) {
				t.Errorf("%+v", c)
			}
		}
	})
}

func BenchmarkVerifyMachine(b *testing.B) {
	in := fixture.Read(b, "attestation", "uvm", "int_svn.cose")
	about := measurement(b, in)
	for b.Loop() {
		fixture.Must(snp.VerifyUVM(in, about))(b)
	}
}
