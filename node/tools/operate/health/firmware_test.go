package health

import (
	"encoding/binary"
	"testing"

	"concordat/governance/tables"
	"concordat/node/attest/azure"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
)

func TestOldFirmwareIsNamed(t *testing.T) {
	milan, genoa := []byte{0x19, 0x01, 1}, []byte{0x19, 0x11, 1}
	siena, turin := []byte{0x19, 0xa0, 2}, []byte{0x1a, 0x02, 1}
	for _, c := range []struct {
		processor        []byte
		reported, launch uint64
		want             string
	}{
		{genoa, 0x5b1e << 48, 0x5b1e << 48, ""},
		{genoa, 0x5a1e << 48, 0x5b1e << 48, "AMD-SB-3061"},
		{genoa, 0x5b1e << 48, 0x5b1d << 48, "AMD-SB-3059"},
		{milan, 0xde1f << 48, 0xde1f << 48, ""},
		{milan, 0xdd1d << 48, 0xdd1d << 48, "AMD-SB-3027, AMD-SB-3059"},
		{siena, 0x1b1b << 48, 0x1b1b << 48, "AMD-SB-3059, AMD-SB-3061"},
		{turin, 0x7600000008000000, 0x7600000008000000, ""},
		{turin, 0x7500000007000000, 0x7600000008000000, "AMD-SB-3059, AMD-SB-3061"},
		{[]byte{0, 0xff, 0xff}, 0, 0, ""},
	} {
		report := make([]byte, snp.ReportSize)
		copy(report[0x188:], c.processor)
		binary.LittleEndian.PutUint64(report[0x180:], c.reported)
		binary.LittleEndian.PutUint64(report[0x1f0:], c.launch)
		chain := azure.Chain{Paravisor: azure.Paravisor{Report: report}}
		for _, q := range []Quote{{"a", tables.QuoteSNP, report}, {"a", tables.QuoteAzureSNP, chain.Encode()}} {
			var s Summary
			s.judgeFirmware(&Facts{Quotes: []Quote{
				q, {"other", tables.QuoteTDX, report}, {"short", q.Format, q.Raw[:0x1f4]},
			}})
			want := Summary{}
			if c.want != "" {
				want.Severity = Notice
				want.Firmware = "node a… lacks the fixes of " + c.want + ": update the host's firmware, and start the VM again"
			}
			fixture.Equal(t, s.Firmware, want.Firmware)
			fixture.Equal(t, s.Severity, want.Severity)
		}
	}
}
