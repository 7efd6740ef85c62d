package nodeevidence

import (
	"encoding/hex"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/node/attest/dcap"
	"concordat/node/client/attested"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// Members give a new node a certificate that begins a day earlier, because clocks differ
// (node/tools/develop/sandbox.ReplacementActions does that). Intel renews its collateral every day,
// so the collateral is newer than that.
func TestANodeTrustedSinceYesterday(t *testing.T) {
	q := fixture.Read(t, "attestation", "tdx/quote_v5.bin")
	parsed, err := dcap.ParseQuote(q)
	fixture.Check(t, err)
	// forty minutes after Intel issued the collateral
	joined := time.Date(2026, 6, 12, 23, 0, 0, 0, time.UTC)
	cert := pki.Service(t, keys.ValidForDays(joined.Add(-24*time.Hour), 365)).PEM
	n := &ledgerNode{first: ledger.TxID{View: 2, Seqno: 9}, at: joined, cert: cert,
		row: tables.NodeInfo{QuoteInfo: tables.QuoteInfo{
			Format: tables.QuoteTDX, Quote: q, Endorsements: fixture.Read(t,
				"attestation", "tdx/quote_v5.collateral.bin"),
		}}}
	p := attested.Policy{Allow: []string{"OutOfDate"}}
	s, err := n.verify(p, hex.EncodeToString(parsed.ReportData[:32]))
	fixture.Check(t, err)
	if s.IsRefused() {
		t.Errorf("good evidence of a node that members trusted the usual way: %s", s.Err)
	}
	p.Now = func() time.Time { return joined }
	if s, err = n.verify(p, hex.EncodeToString(parsed.ReportData[:32])); err != nil ||
		s.IsRefused() {
		t.Errorf("at the time that it joined: %+v, %v", s, err)
	}
}

// Without a signature only the certificate has a time, and a node begins its own an hour early.
func TestANodeThatNoSignatureFollows(t *testing.T) {
	q := fixture.Read(t, "attestation", "tdx/quote_v5.bin")
	id := hex.EncodeToString(fixture.Must(dcap.ParseQuote(q))(t).ReportData[:32])
	n := &ledgerNode{row: tables.NodeInfo{QuoteInfo: tables.QuoteInfo{
		Format: tables.QuoteTDX, Quote: q,
		Endorsements: fixture.Read(t, "attestation", "tdx/quote_v5.collateral.bin"),
	}}}
	p := attested.Policy{Allow: []string{"OutOfDate"}}
	// forty minutes after Intel issued the collateral
	started := time.Date(2026, 6, 12, 23, 0, 0, 0, time.UTC)
	for early, want := range map[time.Duration]bool{0: true, time.Hour: true,
		2 * time.Hour: false} {
		n.cert = pki.Service(t, keys.ValidForDays(started.Add(-early), 1)).PEM
		s := fixture.Must(n.verify(p, id))(t)
		fixture.Equal(t, !s.IsRefused(), want, early, s.Err)
		fixture.Equal(t, s.At.Equal(started), want, early, s.At)
	}
}

// TestNodeIsVerifiedAsOfNextSignature: it is the time of the first signature after the node's
// entry.
func TestNodeIsVerifiedAsOfNextSignature(t *testing.T) {
	kept := recordedNodes(t)
	if len(kept) < 3 {
		t.Fatalf("%d nodes", len(kept))
	}
	for id, n := range kept {
		if n.at.IsZero() || time.Since(n.at) < time.Minute {
			t.Errorf("node %s: %v", id, n.at)
		}
	}
}

func recordedNodes(t *testing.T) LedgerNodes {
	nodes := LedgerNodes{}
	d := fixture.Must(chunk.OpenDir(fixture.Dir(t, "ccf-services", "trio_log", "ledger")))(t)
	fixture.Check(t, d.WalkParsed(1, func(e *ledger.Entry, _ chunk.Item) error {
		return nodes.AddEntry(e)
	}))
	return nodes
}
