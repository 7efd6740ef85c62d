package console

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"concordat/governance/motion"
	"concordat/ledger/plain"
	"concordat/node/client"
)

// line is a proposal in a list.
type line struct {
	ID       string        `json:"id"`
	State    string        `json:"state"`
	Proposer *person       `json:"proposer"`
	Steps    []motion.Step `json:"steps"`
	Ballots  int           `json:"ballots"`
	// Mine is how this member voted; "" for not yet.
	Mine string `json:"mine"`
}

func (c *Console) proposals(ctx context.Context) ([]line, error) {
	open, err := c.Service.Proposals(ctx)
	if err != nil {
		return nil, err
	}
	members, err := c.Service.Members(ctx)
	if err != nil {
		return nil, err
	}
	list := make([]line, 0, len(open))
	for _, p := range open {
		text, err := c.Service.Actions(ctx, p.ID)
		if err != nil && !client.NotThere(err) { // it may have been forgotten meanwhile
			return nil, err
		}
		l := line{
			ID: p.ID, State: p.State, Proposer: find(members, p.Proposer),
			Steps: motion.Read(text), Ballots: p.Ballots,
		}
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

func find(members []client.MemberInfo, id string) *person {
	for _, m := range members {
		if m.ID == id {
			return personOf(m)
		}
	}
	return &person{ID: id}
}

// detail is a proposal with everything that matters for a vote.
type detail struct {
	line
	// Digest is that of the text, so that a vote counts for nothing else.
	Digest  string          `json:"digest"`
	Text    string          `json:"text"`
	Votes   []vote          `json:"votes"`
	Missing []*person       `json:"missing"` // active members who did not vote
	Gone    int             `json:"gone"`
	Preview *client.Preview `json:"preview"`
	Untried string          `json:"untried"`
	History []client.Event  `json:"history"`
	// Decides tells what this member's yes would make of it; "" if that is unknown.
	Decides  string            `json:"decides"`
	Commands map[string]string `json:"commands"`
}

type vote struct {
	Member *person `json:"member"`
	client.Ballot
}

// named has the id of a proposal.
type named struct {
	ID string `json:"id"`
}

func (c *Console) proposal(ctx context.Context, of named) (*detail, error) {
	p, err := c.Service.Dossier(ctx, of.ID)
	if err != nil {
		return nil, err
	}
	d := &detail{
		line: line{
			ID: p.ID, State: p.State, Proposer: find(p.Members, p.Proposer),
			Steps: motion.Read(p.Text), Ballots: p.Proposal.Ballots,
		},
		Digest: digest(p.Text), Text: indented(p.Text), Votes: []vote{}, Missing: []*person{},
		Gone: p.Gone, Preview: p.Preview, History: p.History,
	}
	if p.Untried != nil {
		d.Untried = p.Untried.Error()
	}
	voted := map[string]bool{}
	for _, b := range p.Ballots {
		d.Votes = append(d.Votes, vote{find(p.Members, b.MemberID), b})
		voted[b.MemberID] = true
		if c.Member != nil && b.MemberID == c.Member.ID {
			d.Mine = b.Vote
		}
	}
	for _, m := range p.Members {
		if m.Status == "Active" && !voted[m.ID] {
			d.Missing = append(d.Missing, personOf(m))
		}
	}
	d.Decides = c.decides(p.Preview)
	d.Commands = c.commands(p.ID)
	return d, nil
}

// maxIndented is how many lists and objects a text may have that is indented.
const maxIndented = 100

// indented changes only the blanks of a text that is JSON, and nothing of any other.
func indented(text []byte) string {
	var b bytes.Buffer
	// the indentation of deep lists grows with the square of their length
	if bytes.Count(text, []byte("["))+bytes.Count(text, []byte("{")) > maxIndented ||
		json.Indent(&b, text, "", "  ") != nil {
		return string(text)
	}
	return b.String()
}

func digest(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// decides returns nothing for a proposal that would fail: the deciding vote would not count.
func (c *Console) decides(p *client.Preview) string {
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

// commands do the same as the buttons of a proposal.
func (c *Console) commands(id string) map[string]string {
	id = plain.Word(id) // a node wrote it
	return map[string]string{
		"yes":      "concordat gov vote " + id + c.Place + c.Signer,
		"no":       "concordat gov vote " + id + " --no" + c.Place + c.Signer,
		"withdraw": "concordat gov withdraw " + id + c.Place + c.Signer,
		"look":     "concordat gov diff " + id + c.Place,
	}
}

// actions are the forms of new proposals.
func (c *Console) actions(context.Context) ([]motion.Action, error) {
	return motion.Actions(), nil
}
