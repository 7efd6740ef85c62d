package image

import (
	"crypto"
	"crypto/sha256"
	"encoding/hex"
	"testing"

	"concordat/node/attest/dcap"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
)

func TestLaunchDigestIsThatOfARealProcessor(t *testing.T) {
	var in struct {
		Regions []struct {
			GPA, Size uint32
			Kind      uint32 `json:"section_type"`
		} `json:"ovmf_sections"`
		CommandLine string `json:"base_cmdline"`
		Firmware    string `json:"ovmf_hash"`
		Kernel      string `json:"kernel_hash"`
		Initrd      string `json:"initrd_hash"`
		Hashes      uint32 `json:"sev_hashes_table_gpa"`
		OtherStart  uint32 `json:"sev_es_reset_eip"`
		VCPUs       int
	}
	fixture.JSON(t, &in, "clouds/qemu-snp-launch/launch.json")
	recorded := layout{hashesAddress: in.Hashes, otherStart: in.OtherStart}
	for _, r := range in.Regions {
		recorded.regions = append(recorded.regions, region{r.GPA, r.Size, r.Kind})
	}
	l := fixture.Must(parseLayout(fakeFirmware(recorded)))(t)
	raw := func(s string) []byte { return fixture.Must(hex.DecodeString(s))(t) }
	hashes := payload{commandLine: in.CommandLine}.hashes()
	hashes.initrd = [sha256.Size]byte(raw(in.Initrd))
	hashes.kernel = [sha256.Size]byte(raw(in.Kernel))

	got := launchDigest(raw(in.Firmware)).withMemory(l, hashes).withProcessors(l, in.VCPUs)
	report := fixture.Must(snp.ParseReport(fixture.Read(t, "clouds/qemu-snp-launch/report.bin")))(t)
	fixture.SlicesEqual(t, got[:], report.Measurement[:])
}

// loggedEvents returns those of one RTMR in a recorded event log.
func loggedEvents(t *testing.T, file string, rtmr uint32) (digests, data [][]byte) {
	log := fixture.Read(t, file)
	// After the first event each has its register, type, one digest with its algorithm, and data.
	for log = log[32+le.Uint32(log[28:]):]; le.Uint32(log) != 0xffffffff; {
		end := 66 + le.Uint32(log[62:])
		if le.Uint32(log) == rtmr+1 {
			digests, data = append(digests, log[14:62]), append(data, log[66:end])
		}
		log = log[end:]
	}
	return digests, data
}

// Google's machine started another disk and other programs, after the same events.
func TestRTMR1IsThatOfGooglesFirmware(t *testing.T) {
	digests, data := loggedEvents(t, "clouds/google-tdx-ccel/ccel.bin", 1)
	fixture.Equal(t, len(digests), 7)
	quote := fixture.Read(t, "clouds/google-tdx-ccel/td-quote.bin")
	fixture.SlicesEqual(t,
		firmwareRTMR(partitionsDigest(data[2][:92], data[2][100:]), digests[3], digests[4]),
		fixture.Must(dcap.ParseQuote(quote))(t).TD.RTMR[1][:])
}

func TestPCR2IsThatOfAzuresMachines(t *testing.T) {
	e := fixture.Must(parseExecutable(fakeExecutable()))(t)
	pcr2, _, _ := diskBoot{unified: e, linux: e}.pcrs()
	size := crypto.SHA256.Size()
	fixture.SlicesEqual(t, pcr2, fixture.Read(t, "clouds/azure-snp-genoa/pcrs-sha256.bin")[2*size:][:size])
}
