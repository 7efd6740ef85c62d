package nodeevidence

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"concordat/governance/certs"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
	"concordat/node/attest"
	"concordat/node/client/attested"
)

// ledgerNode has the ledger's data about one node.
type ledgerNode struct {
	first ledger.TxID // the entry with its evidence
	row   tables.NodeInfo
	cert  []byte    // the first one signed by the service; nil if it was never trusted
	at    time.Time // of the first signature after it; zero if none has a time
}

// Verdict is the verdict on the evidence of one node of a ledger. It has either Claims or Err.
type Verdict struct {
	ID     string
	Since  ledger.TxID
	Status tables.NodeStatus
	At     time.Time // for which the evidence was verified
	Claims *attest.Claims
	Err    error
	// HasNone: the row has no evidence, as that of a virtual node of old releases of CCF.
	HasNone bool
}

// IsRefused reports whether the evidence does not verify under the policy.
func (v Verdict) IsRefused() bool { return v.Err != nil }

// LedgerNodes collects the nodes that a ledger ever had, by their ids.
type LedgerNodes map[string]*ledgerNode

// Verify verifies the evidence of each node, again and offline. Collateral expires within weeks. So
// unless the policy has a clock, evidence is verified as of the next signature after it. The time
// in the node's certificate is no help, because members choose it. An error is about the policy.
func (nodes LedgerNodes) Verify(p attested.Policy) (list []Verdict, err error) {
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		v, err := nodes[id].verify(p, id)
		if err != nil {
			return nil, err
		}
		list = append(list, v)
	}
	slices.SortStableFunc(list, func(a, b Verdict) int {
		return cmp.Compare(a.Since.Seqno, b.Since.Seqno)
	})
	return list, nil
}

// AddEntry reads the rows of the next entry and then its certificates. In the first entry of a
// service the certificates come before the rows. Nothing of e is kept.
func (nodes LedgerNodes) AddEntry(e *ledger.Entry) error {
	for id, value := range publicWrites(e, tables.NodesInfo) {
		var row tables.NodeInfo
		if err := jsondoc.Unmarshal(slices.Clone(value), &row); err != nil {
			return fmt.Errorf("entry %s: the row of node %.64s: %w", e.ID(), id, err)
		}
		if nodes[id] == nil {
			nodes[id] = &ledgerNode{first: e.ID()}
		}
		nodes[id].row = row
	}
	for id, cert := range publicWrites(e, tables.NodesEndorsedCerts) {
		if n := nodes[id]; n != nil && n.cert == nil {
			n.cert = slices.Clone(cert)
		}
	}
	if at, ok := receipt.SignedAt(e.Public.Writes); ok {
		for _, n := range nodes {
			if n.at.IsZero() {
				n.at = at
			}
		}
	}
	return nil
}

// publicWrites returns the writes of an entry to a public map.
func publicWrites(e *ledger.Entry, name string) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for _, m := range e.Public.Writes {
			for _, w := range m.Writes {
				if m.Name == name && !yield(string(w.Key), w.Value) {
					return
				}
			}
		}
	}
}

func (n *ledgerNode) verify(p attested.Policy, id string) (Verdict, error) {
	cert, err := keys.ParseCertPEM(n.cert)
	if err != nil || !n.at.IsZero() {
		return n.verifyAt(p, id, cmp.Or(n.at, time.Now()))
	}
	v, err := n.verifyAt(p, id, cert.NotBefore)
	if err != nil || !v.IsRefused() {
		return v, err
	}
	// If a node chose the dates, it issued the certificate this much later.
	later, err := n.verifyAt(p, id, cert.NotBefore.Add(certs.ClockAllowance))
	if err != nil || !later.IsRefused() {
		return later, err
	}
	return v, nil
}

func (n *ledgerNode) verifyAt(p attested.Policy, id string, at time.Time) (Verdict, error) {
	if p.Now != nil {
		at = p.Now()
	}
	p.Now = func() time.Time { return at }
	v := Verdict{ID: id, Since: n.first, Status: n.row.Status, At: at.UTC()}
	v.HasNone = len(n.row.QuoteInfo.Quote) == 0
	registry, err := p.Verifier()
	if err != nil {
		return v, err
	}
	if v.Claims, v.Err = VerifyRow(registry, id, &n.row); v.Err != nil {
		v.Claims = nil
	}
	return v, nil
}
