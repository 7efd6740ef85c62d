package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"concordat/ledger/cose"
)

// Preview has the effects of a proposal, which the service found by trying it.
type Preview struct {
	ProposalID    string `json:"proposalId,omitempty"`
	ProposerID    string `json:"proposerId"`
	TransactionID string `json:"transactionId"`
	Valid         bool   `json:"valid"`
	Refusal       string `json:"refusal,omitempty"`
	Applies       bool   `json:"applies"`
	Failure       string `json:"failure,omitempty"`
	Resolution    *struct {
		Now        Outcome `json:"now"`
		AfterYesOf []struct {
			MemberID string `json:"memberId"`
			Outcome
		} `json:"afterYesOf"`
		Votes    map[string]bool            `json:"votes"`
		Failures map[string]json.RawMessage `json:"voteFailures"`
	} `json:"resolution,omitempty"`
	Warnings []Warning `json:"warnings"`
	Effects  []struct {
		Name string `json:"name"`
		Text string `json:"text"`
	} `json:"effects"`
	Drops   []string `json:"drops"`
	Changes []struct {
		Table string       `json:"table"`
		Rows  []PreviewRow `json:"rows"`
	} `json:"changes"`
	Truncated bool `json:"truncated"`
	// Omitted is nil if the node does not send it.
	Omitted *Omitted `json:"omitted,omitempty"`
	// VotesNeeded is the number of votes of yes that accept it; 0 if no such number is known.
	VotesNeeded int `json:"votesNeeded,omitempty"`
	// AssumedYes are the members who have not voted, and whose yes the preview has assumed.
	AssumedYes []string `json:"assumedYes,omitempty"`
}

// Omitted is what a preview leaves out besides lines of the rows that it lists.
type Omitted struct {
	Rows     map[string]int `json:"rows,omitempty"`     // how many are not listed, by table
	Warnings bool           `json:"warnings,omitempty"` // there may be more of them
}

// Warning is something in a proposal that its voters may not have meant.
type Warning struct {
	Code   string `json:"code"`
	Text   string `json:"text"`
	Action int    `json:"action,omitempty"` // its number, from 1; 0 for the whole proposal
	// Rank is danger, caution or note. The tools set it in a review; nodes do not.
	Rank string `json:"rank,omitempty"`
}

// Outcome is the new state of a proposal, or the reason why it is unknown.
type Outcome struct {
	State   string `json:"state,omitempty"`
	Failure string `json:"failure,omitempty"`
}

// PreviewRow is a row that would change. Old and New are rendered by the service.
type PreviewRow struct {
	Key    string          `json:"key"`
	Change string          `json:"change"`
	Old    json.RawMessage `json:"old,omitempty"`
	New    json.RawMessage `json:"new,omitempty"`
	Lines  []string        `json:"lines"` // raw: they may have characters that do not print
	// Omitted is the number of further lines, which exceeded the preview's size limit.
	Omitted int `json:"omitted,omitempty"`
}

// Preview fetches the effects of an open proposal.
func (c *Client) Preview(ctx context.Context, id string) (*Preview, error) {
	p := new(Preview)
	return p, c.GetJSON(ctx, "/gov/members/proposals/"+url.PathEscape(id)+"/preview"+govVersion, p)
}

// PreviewText fetches the effects of a proposal that is not submitted. The member's signature
// cannot be used to submit it.
func (c *Client) PreviewText(ctx context.Context, m *Member, text []byte) (*Preview, error) {
	a, err := c.sendSigned(ctx, m, Signing{
		Type: cose.TypePreview, Path: "/gov/members/proposals:preview", Payload: text,
	})
	if err != nil {
		return nil, err
	}
	p := new(Preview)
	if err := json.Unmarshal(a.Body, p); err != nil {
		return nil, fmt.Errorf("the service's answer: %w", err)
	}
	return p, nil
}

// Event is something that happened to a proposal.
type Event struct {
	What          string  `json:"what"`
	MemberID      string  `json:"memberId,omitempty"`
	TransactionID string  `json:"transactionId"`
	CreatedAt     *uint64 `json:"createdAt,omitempty"`
}

// History returns what the service's newest state records of a proposal's past.
func (c *Client) History(ctx context.Context, id string) ([]Event, error) {
	var h struct{ Events []Event }
	return h.Events, c.GetJSON(ctx,
		"/gov/members/proposals/"+url.PathEscape(id)+"/history"+govVersion, &h)
}

// Ballot returns the source of a member's ballot, "" with an error.
func (c *Client) Ballot(ctx context.Context, id, member string) (string, error) {
	a, err := c.Do(ctx, http.MethodGet, fmt.Sprintf("/gov/members/proposals/%s/ballots/%s",
		url.PathEscape(id), url.PathEscape(member))+govVersion, nil, nil)
	if err != nil {
		return "", err
	}
	if err := a.Err(); err != nil {
		return "", err
	}
	return string(a.Body), nil
}

// StateDigest returns the digest that a member signs to become active.
func (c *Client) StateDigest(ctx context.Context, member string) (digest string, err error) {
	var d struct{ StateDigest string }
	err = c.GetJSON(ctx, "/gov/members/state-digests/"+url.PathEscape(member)+govVersion, &d)
	return d.StateDigest, err
}

// LearnNodes makes the client also try the service's other nodes when the named ones cannot be
// reached. The vote that a node took may retire that node.
func (c *Client) LearnNodes(ctx context.Context) {
	var list struct {
		Nodes []struct {
			Status     string
			Interfaces map[string]struct {
				Published string `json:"published_address"`
			} `json:"rpc_interfaces"`
		}
	}
	if c.GetJSON(ctx, "/node/network/nodes", &list) != nil {
		return // without them the client still works
	}
	for _, n := range list.Nodes {
		for _, i := range n.Interfaces {
			if n.Status == "Trusted" && i.Published != "" {
				c.addURL("https://" + i.Published)
			}
		}
	}
}
