package attest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"concordat/governance/certs"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
	"concordat/node/attest"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/nodeevidence"
)

// ledgerNode has the ledger's data about one node.
type ledgerNode struct {
	first ledger.TxID // the entry with its evidence
	row   tables.NodeInfo
	cert  []byte    // the first one signed by the service; nil if it was never trusted
	at    time.Time // of the first signature after it; zero if none has a time
}

// NodeVerdict is the verdict on the evidence of one node of a ledger.
type NodeVerdict struct {
	ID     string            `json:"node_id"`
	TxID   string            `json:"transaction_id"`
	Status tables.NodeStatus `json:"status"`
	At     time.Time         `json:"verified_at"` // the time for which the evidence was verified
	Valid  bool              `json:"valid"`
	Reason string            `json:"reason,omitempty"`
	Claims *claimsView       `json:"claims,omitempty"`
}

// errUnverifiedNodes is printed after the nodes, which have all details.
var errUnverifiedNodes = errors.New("the evidence of some nodes does not verify")

// LedgerNodes collects the nodes that a ledger ever had, by their ids.
type LedgerNodes map[string]*ledgerNode

// Verify verifies the evidence of each node, again and offline. Collateral expires within weeks. So
// unless the policy names a time, evidence is verified as of the next signature after it. The time
// in the node's certificate is no help, because members choose it.
func (nodes LedgerNodes) Verify(p *cmdutil.EvidenceFlags) ([]NodeVerdict, error) {
	list := []NodeVerdict{}
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		s, err := verifyLedgerNode(p, id, nodes[id])
		if err != nil {
			return nil, err
		}
		list = append(list, *s)
	}
	slices.SortStableFunc(list, func(a, b NodeVerdict) int {
		return cmp.Compare(nodes[a.ID].first.Seqno, nodes[b.ID].first.Seqno)
	})
	return list, nil
}

// Print prints the verdicts of Verify, and returns an error unless all are good.
func (nodes LedgerNodes) Print(base *cmdutil.App, p *cmdutil.EvidenceFlags) error {
	list, err := nodes.Verify(p)
	if err != nil {
		return err
	}
	if err := base.Print(list, func(w io.Writer) {
		for i := range list {
			list[i].writeText(w)
		}
	}); err != nil {
		return err
	}
	if bad := slices.DeleteFunc(list, func(n NodeVerdict) bool { return n.Valid }); len(bad) > 0 {
		return cmdutil.Refused(fmt.Errorf("%w: %d of %d", errUnverifiedNodes, len(bad), len(nodes)))
	}
	return nil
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

// verifyLedgerNode verifies one node. An error is about the command line.
func verifyLedgerNode(p *cmdutil.EvidenceFlags, id string, n *ledgerNode) (*NodeVerdict, error) {
	cert, err := keys.ParseCertPEM(n.cert)
	if err != nil || !n.at.IsZero() {
		return verifyLedgerNodeAt(p, id, n, cmp.Or(n.at, time.Now()))
	}
	s, err := verifyLedgerNodeAt(p, id, n, cert.NotBefore)
	if err != nil || s.Valid {
		return s, err
	}
	// If a node chose the dates, it issued the certificate this much later.
	later, err := verifyLedgerNodeAt(p, id, n, cert.NotBefore.Add(certs.ClockAllowance))
	if err != nil || later.Valid {
		return later, err
	}
	return s, nil
}

func verifyLedgerNodeAt(p *cmdutil.EvidenceFlags, id string, n *ledgerNode,
	at time.Time) (*NodeVerdict, error) {
	at, registry, err := p.VerifiersAt(at)
	if err != nil {
		return nil, err
	}
	s := &NodeVerdict{ID: id, TxID: n.first.String(), Status: n.row.Status, At: at.UTC()}
	c, err := nodeevidence.VerifyRow(registry, id, &n.row)
	if err != nil {
		s.Reason = err.Error()
		return s, nil
	}
	s.Valid, s.Claims = true, newClaimsView(c)
	return s, nil
}

func (s *NodeVerdict) writeText(w io.Writer) {
	fmt.Fprintf(w, "node %s, %s, since %s: ", escape.Line(s.ID), escape.Line(string(s.Status)),
		s.TxID)
	if !s.Valid {
		fmt.Fprintf(w, "NOT verified: %s\n", escape.Line(s.Reason))
		return
	}
	fmt.Fprintf(w, "verified as of %s\n", s.At.Format(time.RFC3339))
	s.Claims.writeText(w)
}

// Weaknesses returns the reasons why evidence that verifies may not have kept out the operator.
func (c *claimsView) Weaknesses() (list []string) {
	if c.Format == attest.FormatVirtual {
		list = append(list, audit.VirtualWarning)
	}
	if c.FirmwareOnly {
		list = append(list, audit.FirmwareOnlyWarning)
	}
	if c.Debug {
		list = append(list, "the operator can read the memory of code in debug mode")
	}
	if m := c.Machine; m != nil && !(&attest.MachineClaims{RTMR: m.RTMR}).Booted() {
		list = append(list, "the firmware did not measure the kernel")
	}
	if c.TCB != nil && len(c.TCB.Flaws) > 0 {
		list = append(list, "the firmware has known flaws: "+strings.Join(c.TCB.Flaws, ", "))
	}
	return list
}
