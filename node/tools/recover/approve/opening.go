// opening.go votes to open a successor. Members who start at once may each make a proposal. Each
// lists the proposals after making one, and votes for all that say the same. So the first of them
// gets every vote.

package approve

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"concordat/governance/action"
	"concordat/node/client"
	"concordat/node/tools/shared/commitwait"
)

const stateOpen = "Open" // of a proposal

// openingProposal returns the proposal that opens a successor, in the types of decoded JSON.
func openingProposal(previous, next string) any {
	return map[string]any{"actions": []any{map[string]any{
		"name": action.Opening,
		"args": map[string]any{"previous_service_identity": previous, "next_service_identity": next},
	}}}
}

// isProposal reports whether a text has all of a proposal, and nothing else.
func isProposal(text []byte, want any) bool {
	var got any
	return json.Unmarshal(text, &got) == nil && reflect.DeepEqual(got, want)
}

// vote makes the proposal, casts one ballot, or says for whom the service waits.
func (r *Approval) vote(ctx context.Context, n *contact) error {
	want := openingProposal(n.previous.Cert, n.info.Certificate)
	list, err := r.fetchOpenings(ctx, n, want)
	if err != nil {
		return err
	}
	if len(list) == 0 {
		return r.propose(ctx, n, want)
	}
	for _, d := range list {
		if findVote(d, r.o.Member.ID) == "" {
			return r.castBallot(ctx, n, d)
		}
	}
	best := slices.MaxFunc(list, func(a, b *client.Dossier) int {
		return len(a.Ballots) - len(b.Ballots)
	})
	var missing []string
	for _, m := range best.Members {
		if m.Status == "Active" && findVote(best, m.ID) == "" {
			missing = append(missing, fmt.Sprintf("%s (%.8s…)", best.Name(m.ID), m.ID))
		}
	}
	if len(missing) == 0 {
		return fmt.Errorf("all members have voted, and the constitution has not accepted proposal %s: see `concordat gov show`", best.ID)
	}
	return waitingf("it has your vote, and needs more of: %s", strings.Join(missing, ", "))
}

// findVote returns what a member's ballot says, "" for none.
func findVote(d *client.Dossier, member string) string {
	for _, b := range d.Ballots {
		if b.MemberID == member {
			return b.Vote
		}
	}
	return ""
}

// fetchOpenings returns the open proposals that are the wanted one, and that can have the member's
// yes. Their texts are verified against their ids.
func (r *Approval) fetchOpenings(ctx context.Context, n *contact,
	want any) (list []*client.Dossier, err error) {
	proposals, err := n.Proposals(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range proposals {
		if p.ID == r.proposal && p.State != stateOpen && p.State != "Accepted" {
			return nil, fmt.Errorf("your proposal %s is %s: run the command again to make another", p.ID, p.State)
		}
		if p.State != stateOpen && p.State != "Accepted" || r.unrelated[p.ID] {
			continue
		}
		text, err := n.Actions(ctx, p.ID)
		if err != nil && !client.NotThere(err) {
			return nil, err
		}
		if r.unrelated[p.ID] = !isProposal(text, want); r.unrelated[p.ID] {
			continue
		}
		d, err := n.Dossier(ctx, p.ID)
		switch {
		case errors.Is(err, client.ErrNotSigned):
			return nil, mark(ErrForgedProposal, err)
		case err != nil:
			return nil, err
		case !isProposal(d.Text, want):
			return nil, errorf(ErrForgedProposal, "the node shows two texts of proposal %s", p.ID)
		case d.State == "Accepted":
			return nil, waitingf("members have accepted it")
		}
		if vote := findVote(d, r.o.Member.ID); d.State == stateOpen &&
			(vote == "" || vote == client.VoteYes) {
			list = append(list, d)
		}
	}
	return list, nil
}

func (r *Approval) propose(ctx context.Context, n *contact, proposal any) error {
	text, err := json.Marshal(proposal)
	if err != nil {
		return err
	}
	if err := r.checkBeforeSending(ctx, n); err != nil {
		return err
	}
	p, err := n.Propose(ctx, r.o.Member, text)
	if err != nil {
		return err
	}
	r.proposal = p.ID
	return cmp.Or(n.WaitCommitted(ctx, p.TxID), commitwait.CheckNotRejected(p, r.o.Member.ID))
}

// castBallot votes, unless the proposal would fail now, as it does without a quorum of seats.
func (r *Approval) castBallot(ctx context.Context, n *contact, d *client.Dossier) error {
	if p := d.Preview; p != nil && !p.Applies && p.Failure != "" {
		return waitingf("the opening would fail now: %s", p.Failure)
	}
	if err := r.checkBeforeSending(ctx, n); err != nil {
		return err
	}
	p, err := n.Vote(ctx, r.o.Member, d.ID, r.ballot)
	if err != nil {
		return err
	}
	r.report.Voted = true
	r.tell("you voted for proposal " + d.ID)
	return cmp.Or(n.WaitCommitted(ctx, p.TxID), commitwait.CheckNotRejected(p, r.o.Member.ID))
}

// withdrawSpareProposal withdraws the member's proposal if another one has decided. It would change
// nothing, so a failure is only told.
func (r *Approval) withdrawSpareProposal(ctx context.Context, n *contact) {
	id := r.proposal
	if r.proposal = ""; id == "" {
		return
	}
	if p, err := n.Proposal(ctx, id); err == nil && p.State == stateOpen {
		if _, err := n.Withdraw(ctx, r.o.Member, id); err != nil {
			r.tell(fmt.Sprintf("your proposal %s is not needed any more, and stays open: %v", id, err))
		}
	}
}
