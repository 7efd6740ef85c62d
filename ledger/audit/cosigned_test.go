package audit

import (
	"crypto/elliptic"
	"crypto/rand"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cosign"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

// TestCosignatures: a statement on the ledger must be about roots that the ledger has, and signed
// by nodes of the service.
func TestCosignatures(t *testing.T) {
	stranger := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	for name, c := range map[string]struct {
		by     func(*ledgerForge) *keys.PrivateKey
		change func(*cosign.Signed)
		want   string // "" for a good one
	}{
		"honest":             {nil, nil, ""},
		"another root":       {nil, func(s *cosign.Signed) { s.Roots[0].Root[0] ^= 1 }, "is not the one signed there"},
		"no signature there": {nil, func(s *cosign.Signed) { s.Roots[0].ID.Seqno++ }, "is not the one signed there"},
		"a broken signature": {nil, func(s *cosign.Signed) { s.Signatures[0].Signature[9] ^= 1 }, "does not verify"},
		"a stranger":         {func(*ledgerForge) *keys.PrivateKey { return stranger }, nil, "is not part of the service"},
	} {
		f := newForge(t)
		f.sign(nil)
		f.addDataEntry()
		f.sign(nil)
		by := f.node
		if c.by != nil {
			by = c.by(f)
		}
		s := &cosign.Signed{Statement: cosign.Statement{
			Nodes: []string{f.node.ID()}, Roots: []cosign.Root{{
				ID: ledger.TxID{View: 2, Seqno: 4}, Root: f.root,
			}},
		}}
		s.Add(fixture.Must(cosign.Sign(rand.Reader, by, &s.Statement))(t))
		if c.change != nil {
			c.change(s)
		}
		f.add(writeRow(cosign.Table, ledger.SingleKey, string(fixture.Must(jsondoc.Marshal(s))(t))))
		f.sign(nil)
		r := f.audit()
		if text := r.Summary(); r.Cosigned != 1 || r.OK() != (c.want == "") ||
			!strings.Contains(text, c.want) {
			t.Errorf("%s: %s", name, text)
		}
	}
}
