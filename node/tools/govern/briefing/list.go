package briefing

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/node/client"
)

// Listed is a proposal in a list.
type Listed struct {
	client.Proposal
	Text []byte // empty if the service has just forgotten it
	// CreatedAt is the time that its proposer signed, in seconds; nil if the node does not tell.
	CreatedAt *uint64
	Tally     *Tally // nil if it is closed, or the node did not try it
	seqno     ledger.Seqno
}

// maxTriedWithoutBallots is the number of the newest proposals that a list has tried although
// they have no ballot. Each costs the node a preview.
const maxTriedWithoutBallots = 20

// List returns the proposals that the service remembers, newest first. That is the order of the
// ledger: a proposer chooses the date.
func (b *Briefing) List(ctx context.Context) ([]Listed, error) {
	proposals, err := b.service.Proposals(ctx)
	if err != nil {
		return nil, err
	}
	list := make([]Listed, len(proposals))
	for i, p := range proposals {
		l := &list[i]
		l.Proposal = p
		if l.Text, err = b.service.Actions(ctx, p.ID); err != nil && !client.NotThere(err) {
			return nil, err
		}
		b.fetchOrigin(ctx, l)
	}
	slices.SortStableFunc(list, func(x, y Listed) int { return cmp.Compare(y.seqno, x.seqno) })
	for i := range list {
		if l := &list[i]; l.Ballots > 0 || i < maxTriedWithoutBallots {
			l.Tally = b.fetchTally(ctx, &l.Proposal)
		}
	}
	return list, nil
}

// fetchOrigin finds out when a proposal was made. A service of CCF does not tell.
func (b *Briefing) fetchOrigin(ctx context.Context, l *Listed) {
	events, _ := b.service.History(ctx, l.ID)
	i := slices.IndexFunc(events, func(e client.Event) bool { return e.What == "proposed" })
	if i < 0 {
		return
	}
	id, _ := ledger.ParseTxID(events[i].TransactionID) // another text sorts last
	if l.seqno, l.CreatedAt = id.Seqno, events[i].CreatedAt; l.CreatedAt != nil {
		return
	}
	if d, err := b.service.Submitted(ctx, l.ID); err == nil { // the replay window has lost it
		l.CreatedAt = d.CreatedAt
	}
}

// VotedAt returns the time that a member signed with its ballot, in seconds. It is nil if the
// history of the proposal does not have it.
func VotedAt(history []client.Event, member string) *uint64 {
	for _, e := range history {
		if e.What == "voted" && e.MemberID == member {
			return e.CreatedAt
		}
	}
	return nil
}

// Tally counts the votes on an open proposal, as its constitution does.
type Tally struct {
	Yes int `json:"yes"`
	No  int `json:"no"`
	// Needed is the number of votes of yes that accept it; 0 if the constitution gives none.
	Needed int `json:"needed,omitempty"`
	// CannotPass has words such as "cannot pass: 1 yes, 2 no, 2 needed" if no further vote could
	// accept it.
	CannotPass string `json:"cannotPass,omitempty"`
}

// NewTally returns the count in a preview, nil if there is none.
func NewTally(p *client.Preview) *Tally {
	if p == nil {
		return nil
	}
	t := &Tally{Needed: max(p.VotesNeeded, 0), CannotPass: findCannotPass(p)}
	if p.Resolution == nil || p.Resolution.Now.Failure != "" {
		if t.CannotPass == "" {
			return nil
		}
		return t
	}
	for _, yes := range p.Resolution.Votes {
		if yes {
			t.Yes++
		} else {
			t.No++
		}
	}
	return t
}

func findCannotPass(p *client.Preview) string {
	for _, w := range p.Warnings {
		if w.Code == preview.CannotPass {
			return cannotPassPattern.FindString(w.Text)
		}
	}
	return ""
}

func (b *Briefing) fetchTally(ctx context.Context, p *client.Proposal) *Tally {
	if p.State != string(tables.Open) {
		return nil
	}
	result, err := b.service.Preview(ctx, p.ID)
	if err != nil {
		return nil
	}
	return NewTally(result)
}

// String returns words such as "1 of 2 needed", "" for a nil tally.
func (t *Tally) String() string {
	switch {
	case t == nil:
		return ""
	case t.CannotPass != "":
		return t.CannotPass
	}
	text := fmt.Sprintf("%d yes", t.Yes)
	if t.Needed > 0 {
		text = fmt.Sprintf("%d of %d needed", t.Yes, t.Needed)
	}
	if t.No > 0 {
		text += fmt.Sprintf(", %d no", t.No)
	}
	return text
}

// WhyNot returns CannotPass, "" for a nil tally.
func (t *Tally) WhyNot() string {
	if t == nil {
		return ""
	}
	return t.CannotPass
}
