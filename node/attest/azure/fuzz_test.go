package azure_test

import (
	"bytes"
	"testing"

	"concordat/node/attest/azure"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
)

func FuzzParavisor(f *testing.F) {
	s := newScenario(f)
	f.Add(fixture.Must(s.ParavisorReport(&s.Key.PublicKey))(f))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := azure.ParseParavisor(b)
		if err != nil {
			return
		}
		fixture.Equal(t, len(p.Report), snp.ReportSize)
		if key, err := azure.QuoteKey(p); err == nil && key.N.BitLen() < 2048 {
			t.Errorf("a key of %d bits", key.N.BitLen())
		}
	})
}

// The owner of a server can sign anything, so the parsers of the TPM's structures get any bytes.
func FuzzChain(f *testing.F) {
	s := newScenario(f)
	f.Add(s.evidence(f).Quote)
	original := fixture.Must(azure.ParseChain(s.evidence(f).Quote))(f)
	original.Report, original.Claims = nil, nil
	f.Add(original.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := azure.ParseChain(b)
		if err != nil {
			return
		}
		fixture.SlicesEqual(t, c.Encode(), b)
		fixture.Equal(t, len(c.HostData()), 64)
		if data, err := azure.CheckMessage(&c.Quote); err == nil && len(data) > 64 {
			t.Errorf("%d bytes of data", len(data))
		}
		if _, err := c.Verify(&s.Key.PublicKey); err == nil && !bytes.Equal(c.PCRs, original.PCRs) {
			t.Error("other registers verify")
		}
	})
}
