package console

import (
	"context"
	"slices"
	"strings"

	"concordat/governance/action"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/briefing"
	"concordat/node/tools/review"
)

// doubts are the reasons to ask a member before a yes.
type doubts struct {
	// Incomplete says what the page cannot show.
	Incomplete string `json:"incomplete"`
	// Unverified says why the page may differ from what the proposer signed.
	Unverified string `json:"unverified"`
}

// String returns all of them, "" for none.
func (d *doubts) String() string { return sentences(d.Incomplete, d.Unverified) }

func sentences(a, b string) string { return strings.TrimSpace(a + " " + b) }

// take makes the rows of a reviewed preview fit for a page, and moves its doubts out of its
// warnings.
func (d *doubts) take(p *client.Preview) {
	p.Warnings = slices.DeleteFunc(p.Warnings, func(w client.Warning) bool {
		switch w.Code {
		case diff.IncompleteCode:
			d.Incomplete = sentences(d.Incomplete, w.Text)
		case review.PreviewDiffers:
			d.Unverified = sentences(d.Unverified, w.Text)
		default:
			return false
		}
		return true
	})
	for _, t := range p.Changes {
		for i := range t.Rows {
			row := &t.Rows[i]
			row.Key, row.Lines = escape.Exact(row.Key), diff.Visible(row.Lines)
		}
	}
}

// tried is the preview of a proposal that is not submitted.
type tried struct {
	doubts
	*client.Preview
}

// reviewed completes a node's preview from the text of the proposal.
func (c *Console) reviewed(ctx context.Context, text []byte, p *client.Preview) (*tried, error) {
	if err := review.Complete(ctx, c.Service, text, p); err != nil {
		return nil, err
	}
	t := &tried{Preview: p}
	t.take(p)
	return t, nil
}

// untried says that an open proposal has no preview. why is nil for a service of CCF.
func untried(why error) string {
	const text = "The node did not try the proposal, so its effects and warnings are not shown"
	if why == nil {
		return text + "."
	}
	return text + ": " + strings.TrimSuffix(why.Error(), ".") + "."
}

// listing returns code or data for a page, with a mark for whatever the eye would miss.
func listing(text string) string { return strings.Join(diff.Listing(text), "\n") }

// arguments returns what neither the steps of a proposal nor the rows of its preview show.
func arguments(of *client.Dossier, steps []action.Step) []review.Argument {
	list := []review.Argument{}
	for _, a := range review.Arguments(of.Text, steps) {
		if !a.InDiff || of.Preview == nil {
			a.Name, a.Text = escape.Exact(a.Name), listing(a.Text)
			list = append(list, a)
		}
	}
	return list
}

// summary returns what a member agrees to by becoming active.
func (c *Console) summary(ctx context.Context) (string, error) {
	return briefing.New(c.Service).Overview(ctx)
}

// summaryFor returns the same for a proposal that opens the service, and "" for any other.
func (c *Console) summaryFor(ctx context.Context, text []byte) (string, error) {
	if !briefing.Opens(text) {
		return "", nil
	}
	return c.summary(ctx)
}
