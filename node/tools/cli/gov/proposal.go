package gov

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/briefing"
)

// proposalView is the output of the commands: the proposal as the service reports it, with the
// transaction of the last change.
type proposalView struct {
	*client.Proposal
	Transaction string `json:"transaction_id,omitempty"`
	Committed   *bool  `json:"committed,omitempty"`
	CannotPass  string `json:"cannotPass,omitempty"`
	tally       *briefing.Tally
}

// CreatedID implements cmdutil.CreatedResult.
func (p *proposalView) CreatedID() string { return p.ID }

func newProposalView(p *client.Proposal, committed bool) *proposalView {
	return &proposalView{
		Proposal: p, Transaction: cmdutil.FormatTxID(p.TxID), Committed: &committed,
	}
}

func (a app) printProposal(p *proposalView) error { return a.Print(p, p.writeText) }

func (p *proposalView) writeText(w io.Writer) {
	fmt.Fprintf(w, "%s %s: %s", escape.Line(p.ID), escape.Line(p.State),
		escape.Plural(p.Ballots, "ballot", "ballots"))
	for _, member := range slices.Sorted(maps.Keys(p.FinalVotes)) {
		word := "no"
		if p.FinalVotes[member] {
			word = "yes"
		}
		fmt.Fprintf(w, ", %s %s", cmdutil.ShortID(member), word)
	}
	for _, member := range slices.Sorted(maps.Keys(p.VoteFailure)) {
		fmt.Fprintf(w, ", %s failed: %s", cmdutil.ShortID(member),
			escape.Line(string(p.VoteFailure[member])))
	}
	if count := cmp.Or(p.CannotPass, p.tally.String()); count != "" {
		fmt.Fprint(w, ", ", escape.Line(count))
	}
	if p.Committed != nil {
		fmt.Fprint(w, formatTxStatus(p.TxID, *p.Committed))
	}
	fmt.Fprintln(w)
}

// formatTxStatus returns the suffix that names a result's transaction and whether it is committed.
func formatTxStatus(id ledger.TxID, committed bool) string {
	word := "not committed yet"
	if committed {
		word = "committed"
	}
	return fmt.Sprintf(" (transaction %s, %s)", id, word)
}

// adviseReview ends a command that leaves a proposal open.
func (a app) adviseReview(id string) {
	a.Advise("The proposal is open: it has no effect until enough members vote for it.\n"+
		"Each member who has not voted reviews it, and then votes (with --no to vote against it):\n"+
		"  concordat gov diff %s\n  concordat gov vote %[1]s", cmdutil.ShellWord(id))
}
