package audit

import (
	"crypto/sha256"
	"encoding/base64"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// TestPlatformsOfTrustedNodes: a node counts once it has had the service's key, and for ever.
func TestPlatformsOfTrustedNodes(t *testing.T) {
	c := &checker{report: &Report{}, nodes: map[string]*nodeState{}}
	for _, step := range [][4]string{
		{"a", "Trusted", `{"format":"AMD_SEV_SNP_v1","quote":"AA=="}`, "SEV-SNP"},
		{"b", "Pending", `{"format":"Insecure_Virtual","quote":"AA=="}`, "SEV-SNP"},
		{"b", "Retired", `{"format":"Insecure_Virtual","quote":"AA=="}`, "SEV-SNP"},
		{"c", "Trusted", `{"format":"OE_SGX_v1","quote":""}`, "SEV-SNP virtual"},
		{"c", "Retired", `{"format":"OE_SGX_v1","quote":""}`, "SEV-SNP virtual"},
		{"d", "Trusted", `{"format":"Insecure_Virtual","quote":"AA=="}`, "SEV-SNP virtual"},
		{"e", "Trusted", `7`, "SEV-SNP virtual unknown"},
	} {
		c.applyNodeInfo(step[0], []byte(`{"status":"`+step[1]+`","quote_info":`+step[2]+`}`))
		fixture.Equal(t, strings.Join(c.report.Platforms, " "), step[3], step)
	}
	fixture.Equal(t, c.report.OK(), true)
}

func TestFirmwareOnlyIsAPlatformOfItsOwn(t *testing.T) {
	marked, mark := make([]byte, 1184), sha256.Sum256([]byte("concordat/firmware-only/v1"))
	copy(marked[0x70:], mark[:])
	for name, c := range map[string]struct {
		report []byte
		want   string
	}{
		"marked": {marked, "firmware-only SEV-SNP"},
		"Google": {fixture.Read(t, "clouds", "google-snp", "report.bin"), "firmware-only SEV-SNP"},
		"QEMU":   {fixture.Read(t, "clouds", "qemu-snp-launch", "report.bin"), "SEV-SNP"},
		"ACI":    {fixture.Read(t, "attestation", "snp", "npm.bin"), "SEV-SNP"},
	} {
		var r Report
		r.notePlatform([]byte(`{"quote_info":{"format":"AMD_SEV_SNP_v1","quote":"` +
			base64.StdEncoding.EncodeToString(c.report) + `"}}`))
		fixture.Equal(t, strings.Join(r.Platforms, ", "), c.want, name)
	}
}

// The missing files may be those that name a virtual node.
func TestPlatformsOfALedgerWithoutItsBeginning(t *testing.T) {
	from := filepath.Join(fixture.Dir(t, "ccf-services", "trio_log"), "ledger")
	full := mustVerify(t, Options{Partial: true}, from)
	fixture.Equal(t, slices.Contains(full.Platforms, UnknownPlatform), false)
	var names []string
	for _, f := range full.Files[1:] {
		names = append(names, filepath.Base(f.Path))
	}
	rest := mustVerify(t, Options{Partial: true}, composeDir(t, names, from))
	fixture.SlicesEqual(t, rest.Platforms, append(full.Platforms, UnknownPlatform))
}
