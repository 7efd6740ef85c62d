package gov

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
)

// proposal is the output of the commands: the service's own words, with the transaction of the last
// change.
type proposal struct {
	*client.Proposal
	Transaction string `json:"transaction_id,omitempty"`
	Committed   *bool  `json:"committed,omitempty"`
	CannotPass  string `json:"cannotPass,omitempty"`
}

// MadeID implements cmdutil.Made.
func (p *proposal) MadeID() string { return p.ID }

func resultOfAct(p *client.Proposal, committed bool) *proposal {
	return &proposal{Proposal: p, Transaction: cmdutil.IDText(p.TxID), Committed: &committed}
}

func (a app) printProposal(p *proposal) error { return a.Print(p, p.write) }

func (p *proposal) write(w io.Writer) {
	fmt.Fprintf(w, "%s %s: %d ballots", escape.Line(p.ID), escape.Line(p.State), p.Ballots)
	for _, member := range slices.Sorted(maps.Keys(p.FinalVotes)) {
		word := "no"
		if p.FinalVotes[member] {
			word = "yes"
		}
		fmt.Fprintf(w, ", %s %s", cmdutil.Short(member), word)
	}
	for _, member := range slices.Sorted(maps.Keys(p.VoteFailure)) {
		fmt.Fprintf(w, ", %s failed: %s", cmdutil.Short(member),
			escape.Line(string(p.VoteFailure[member])))
	}
	if p.CannotPass != "" {
		fmt.Fprint(w, ", ", escape.Line(p.CannotPass))
	}
	if p.Committed != nil {
		fmt.Fprint(w, inTransaction(p.TxID, *p.Committed))
	}
	fmt.Fprintln(w)
}

// inTransaction returns the words that name a result's transaction.
func inTransaction(id ledger.TxID, committed bool) string {
	word := "not committed yet"
	if committed {
		word = "committed"
	}
	return fmt.Sprintf(" (transaction %s, %s)", id, word)
}
