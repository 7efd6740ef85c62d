package console

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"concordat/governance/action"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/govern/briefing"
	"concordat/node/tools/govern/review"
)

// proposalSummary is a proposal in a list.
type proposalSummary struct {
	ID       string        `json:"id"`
	State    string        `json:"state"`
	Proposer *participant  `json:"proposer"`
	Steps    []action.Step `json:"steps"`
	// Summary is what it does, on one line. Note is what its proposer says.
	Summary string   `json:"summary"`
	Note    noteView `json:"note"`
	// Upgrade is nil unless it moves the nodes to other code.
	Upgrade *briefing.Upgrade `json:"upgrade"`
	// CreatedAt is the time that the proposer signed, in seconds; nil if it is not known.
	CreatedAt *uint64         `json:"createdAt"`
	Ballots   int             `json:"ballots"`
	Tally     *briefing.Tally `json:"tally"`
	// Mine is how this member voted; "" for not yet.
	Mine string `json:"mine"`
	// CannotPass has the count of votes if no further ones could accept it.
	CannotPass string `json:"cannotPass"`
}

// noteView has the proposer's words, with codes for what does not print.
type noteView struct {
	Title  string `json:"title"`
	Reason string `json:"reason"`
}

func newNoteView(text []byte) noteView {
	note := action.ParseNote(text)
	reason := strings.ReplaceAll(note.Reason, "\r\n", "\n")
	return noteView{escape.Line(note.Title), escape.Text(reason)}
}

func newProposalSummary(ctx context.Context, brief *briefing.Briefing, p *briefing.Listed,
	members []client.MemberInfo) proposalSummary {
	steps, upgrade := brief.Steps(ctx, p.Text), brief.Upgrade(ctx, p.Text, p.State)
	return proposalSummary{
		ID: p.ID, State: p.State, Proposer: findMember(members, p.Proposer), Steps: steps,
		Summary: brief.Summarize(ctx, p.Text, steps, upgrade), Upgrade: upgrade,
		Note: newNoteView(p.Text), CreatedAt: p.CreatedAt,
		Ballots: p.Ballots, Tally: p.Tally, CannotPass: p.Tally.WhyNot(),
	}
}

func (c *Console) listProposals(ctx context.Context) ([]proposalSummary, error) {
	brief := briefing.New(c.Service)
	proposals, err := brief.List(ctx)
	if err != nil {
		return nil, err
	}
	members, err := c.Service.Members(ctx)
	if err != nil {
		return nil, err
	}
	members = review.WithFormer(ctx, c.Service, members)
	list := make([]proposalSummary, 0, len(proposals))
	for _, p := range proposals {
		l := newProposalSummary(ctx, brief, &p, members)
		if c.Member != nil && p.State == "Open" {
			source, err := c.Service.Ballot(ctx, p.ID, c.Member.ID)
			if err != nil && !client.NotThere(err) {
				return nil, err
			}
			l.Mine = client.ReadBallot(source)
		}
		list = append(list, l)
	}
	return list, nil
}

func findMember(members []client.MemberInfo, id string) *participant {
	for _, m := range members {
		if m.ID == id {
			return memberParticipant(m)
		}
	}
	return &participant{ID: id}
}

// proposalDetail is a proposal with everything that matters for a vote.
type proposalDetail struct {
	voteCaveats
	proposalSummary
	// Digest is that of the text, so that a vote counts for nothing else.
	Digest    string            `json:"digest"`
	Text      string            `json:"text"`
	Arguments []review.Argument `json:"arguments"`
	Folded    []action.Folded   `json:"folded"` // groups of equal steps
	Votes     []memberVote      `json:"votes"`
	Missing   []*participant    `json:"missing"` // active members who did not vote
	Gone      int               `json:"gone"`
	Preview   *client.Preview   `json:"preview"`
	Diffs     []rowDiff         `json:"diffs"`
	// Constitution is nil unless the proposal is open, and sets one.
	Constitution *constitutionView `json:"constitution"`
	// Opens describes the service that the proposal would open; "" if it opens none.
	Opens   string         `json:"opens"`
	History []historyEvent `json:"history"`
	// Decides tells what this member's yes would make of it; "" if that is unknown.
	Decides  string            `json:"decides"`
	Commands map[string]string `json:"commands"`
}

type memberVote struct {
	Member *participant `json:"member"`
	client.Ballot
	// SignedAt is the time that the member signed, in seconds; nil if the node does not tell.
	SignedAt *uint64 `json:"signedAt"`
}

type historyEvent struct {
	client.Event
	Name string `json:"name"` // of its member, also a former one
}

// proposalRef has the id of a proposal.
type proposalRef struct {
	ID string `json:"id"`
}

func (c *Console) fetchProposal(ctx context.Context, ref proposalRef) (*proposalDetail, error) {
	reviewed, err := review.FetchDossier(ctx, c.Service, ref.ID)
	if err != nil {
		return nil, err
	}
	p := reviewed.Dossier
	listed := &briefing.Listed{
		Proposal: *p.Proposal, Text: p.Text, CreatedAt: p.CreatedAt,
		Tally: briefing.NewTally(p.Preview),
	}
	d := &proposalDetail{
		voteCaveats:     voteCaveats{Unverified: p.Unverified},
		proposalSummary: newProposalSummary(ctx, briefing.New(c.Service), listed, p.Members),
		Constitution:    newConstitutionView(reviewed.Constitution),
		Digest:          hexDigest(p.Text), Text: formatListing(diff.FormatProposal(p.Text)),
		Gone: p.Gone, Preview: p.Preview,
		Decides: c.stateAfterYes(p.Preview), Commands: c.cliCommands(p.ID),
	}
	d.Arguments = unshownArguments(p, d.Steps)
	d.Folded = review.FoldSteps(d.Steps, review.UndescribedArguments(p.Text, d.Steps))
	d.addVotes(p, c.Member)
	for _, e := range p.History {
		d.History = append(d.History, historyEvent{e, p.Name(e.MemberID)})
	}
	if p.State != "Open" {
		return d, nil
	}
	if p.Preview == nil {
		d.Incomplete = noPreviewCaveat(p.Untried)
	} else {
		d.extractFromPreview(p.Preview)
		d.Diffs = extractDiffs(p.Preview)
	}
	if d.Opens, err = c.summaryIfOpening(ctx, p.Text); err != nil {
		d.Incomplete = joinSentences(d.Incomplete,
			"The summary of the service could not be read: "+err.Error()+".")
	}
	return d, nil
}

// addVotes lists who has voted, and who has not. me may be nil.
func (d *proposalDetail) addVotes(p *client.Dossier, me *client.Member) {
	d.Votes, d.Missing = []memberVote{}, []*participant{}
	voted := map[string]bool{}
	for _, b := range p.Ballots {
		b.Source = formatListing(b.Source)
		d.Votes = append(d.Votes, memberVote{
			findMember(p.Members, b.MemberID), b, briefing.VotedAt(p.History, b.MemberID),
		})
		voted[b.MemberID] = true
		if me != nil && b.MemberID == me.ID {
			d.Mine = b.Vote
		}
	}
	for _, m := range p.Members {
		if m.Status == "Active" && !voted[m.ID] {
			d.Missing = append(d.Missing, memberParticipant(m))
		}
	}
}

func hexDigest(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// stateAfterYes returns nothing for a proposal that would fail: the deciding vote would not count.
func (c *Console) stateAfterYes(p *client.Preview) string {
	if c.Member == nil || p == nil || p.Resolution == nil || p.Failure != "" {
		return ""
	}
	for _, o := range p.Resolution.AfterYesOf {
		if o.MemberID == c.Member.ID {
			return o.State
		}
	}
	return ""
}

// cliCommands do the same as the buttons of a proposal.
func (c *Console) cliCommands(id string) map[string]string {
	id = escape.ShellWord(id) // a node wrote it
	return map[string]string{
		"yes":      "concordat gov vote " + id + c.ServiceFlags + c.SignerFlags,
		"no":       "concordat gov vote " + id + " --no" + c.ServiceFlags + c.SignerFlags,
		"withdraw": "concordat gov withdraw " + id + c.ServiceFlags + c.SignerFlags,
		"look":     "concordat gov diff " + id + c.ServiceFlags,
	}
}

// listActions are the forms of new proposals.
func (c *Console) listActions(context.Context) ([]action.Action, error) {
	return append(listEventForms(), action.Actions()...), nil
}
