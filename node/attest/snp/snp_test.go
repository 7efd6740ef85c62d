package snp_test

import (
	"bytes"
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"concordat/node/attest"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
)

// recordedAt is a time at which the recorded certificates are valid. They begin in 2025 and 2026
// and end in 2032.
var recordedAt = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)

func fixedClock(t time.Time) func() time.Time { return func() time.Time { return t } }

func readVector(t testing.TB, name string) []byte {
	return fixture.Read(t, "attestation", "snp", name)
}

func recorded(t testing.TB, name string) *attest.Evidence {
	return &attest.Evidence{
		Format: attest.FormatSNP, Quote: readVector(t, name+".bin"),
		Endorsements: readVector(t, name+".pem"),
	}
}

func TestRecordedReportsVerify(t *testing.T) {
	v := &snp.Verifier{Now: time.Now}
	for name, want := range map[string]attest.Claims{
		"milan": {
			Measurement: "5feee30d6d7e1a29f403d70a4198237ddfb13051a2d6976439487c609388ed7f98189887920ab2fa0096903a0c23fca1",
			HostData:    "4f4448c67f3c8dfc8de8a5e37125d807dadcc41f06cf23f615dbd52eec777d10",
			TCB: &attest.TCBClaims{
				CPUID: "00a00f11", Version: "db18000000000004",
				Chip: "4ffb5cb4fd594f3fee6528fc3fb10370bb38abe89dcd5ba2cf0ab6a11df2ca282add516bef45a890a8c9f9732bdca68f9f3f16c42e846030a800295dbeb19ba5",
			},
		},
		"npm": {
			Measurement: "5feee30d6d7e1a29f403d70a4198237ddfb13051a2d6976439487c609388ed7f98189887920ab2fa0096903a0c23fca1",
			HostData:    "4f4448c67f3c8dfc8de8a5e37125d807dadcc41f06cf23f615dbd52eec777d10",
			TCB: &attest.TCBClaims{
				CPUID: "00a00f11", Version: "db18000000000004",
				Chip: "5d0538c5fda6e67e62b3d630975ba43557deb6715b9a7aebf033c40360c5b362297a8f51e0295cd7df78892579d655233b6aafc9b91b8f3cb60bd19dbb4832d7",
			},
		},
	} {
		c := fixture.Must(v.Verify(recorded(t, name)))(t, name)
		if c.Format != attest.FormatSNP || c.Measurement != want.Measurement ||
			c.HostData != want.HostData || *c.TCB != *want.TCB || c.Debug ||
			c.Expires.Year() != 2032 {
			t.Errorf("%s: %+v %+v", name, c, c.TCB)
		}
	}
}

func TestTheRecordedTripleVerifies(t *testing.T) {
	e := recorded(t, "npm")
	e.UVMEndorsements = readVector(t, "npm.uvm.cose")
	c := fixture.Must((&snp.Verifier{Now: time.Now}).Verify(e))(t)
	if c.UVM == nil || c.UVM.Feed != "ContainerPlat-AMD-UVM" || c.UVM.SVN != "101" ||
		!strings.HasPrefix(c.UVM.DID, "did:x509:0:sha256:") {
		t.Errorf("%+v", c.UVM)
	}
	e.UVMEndorsements = fixture.Read(t, "attestation", "uvm", "rsa_test1.cose")
	if _, err := (&snp.Verifier{Now: time.Now}).Verify(e); err == nil {
		t.Error("the endorsement of another measurement is accepted")
	}
}

func TestEndorsementsInAllForms(t *testing.T) {
	text := bytes.ReplaceAll(readVector(t, "npm.endorsements.bin"), []byte("\n\n"), []byte("\n"))
	e, err := snp.ParseEndorsements(text)
	if err != nil || !bytes.Equal(e.PEM(), text) {
		t.Fatalf("%v", err)
	}
	end := strings.Index(string(text), "-----END CERTIFICATE-----\n") +
		len("-----END CERTIFICATE-----\n")
	azure := fixture.Encode(t, map[string]string{
		"vcekCert": string(text[:end]), "certificateChain": string(text[end:]),
		"tcbm": "DB18000000000004", "cacheControl": "86400",
	})
	for name, in := range map[string][]byte{
		"JSON": azure, "JSON in base64": []byte(base64.StdEncoding.EncodeToString(azure)),
	} {
		got, err := snp.ParseEndorsements(in)
		if err != nil || !bytes.Equal(got.PEM(), text) || got.TCB != "db18000000000004" {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAVersion2ReportIsRefused(t *testing.T) {
	e := recorded(t, "milan")
	e.Quote = readVector(t, "v2_format_milan.bin")
	fixture.Fails(t, fixture.Err((&snp.Verifier{Now: fixedClock(recordedAt)}).Verify(e)),
		"version is 2")
}
