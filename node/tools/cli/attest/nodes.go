package attest

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/nodeevidence"
)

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

// PrintNodes verifies and prints the nodes of a ledger, and returns an error unless all are good.
func PrintNodes(base *cmdutil.App, nodes nodeevidence.LedgerNodes, p *cmdutil.EvidenceFlags) error {
	policy, err := p.PastPolicy()
	if err != nil {
		return err
	}
	verdicts, err := nodes.Verify(policy)
	if err != nil {
		return err
	}
	list := []NodeVerdict{}
	for _, v := range verdicts {
		list = append(list, newNodeVerdict(v))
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

func newNodeVerdict(v nodeevidence.Verdict) NodeVerdict {
	s := NodeVerdict{ID: v.ID, TxID: v.Since.String(), Status: v.Status, At: v.At}
	if v.IsRefused() {
		s.Reason = v.Err.Error()
	} else {
		s.Valid, s.Claims = true, newClaimsView(v.Claims)
	}
	return s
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
