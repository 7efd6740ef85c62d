// verdict.go prints what a review adds to a proposal: the versions of an upgrade, the verdict on a
// constitution, and warnings by their weight.

package gov

import (
	"context"
	"fmt"
	"io"

	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/govern/briefing"
	"concordat/node/tools/govern/review"
)

// upgradeView is what this program knows about the code and the constitution in a proposal.
type upgradeView struct {
	Upgrade      *briefing.Upgrade    `json:"upgrade,omitempty"`
	Constitution *review.Constitution `json:"constitution,omitempty"`
	summary      string
}

func newUpgradeView(ctx context.Context, brief *briefing.Briefing, d *client.Dossier,
	verdict *review.Constitution) upgradeView {
	v := upgradeView{Upgrade: brief.Upgrade(ctx, d.Text, d.State), Constitution: verdict}
	if v.Upgrade != nil {
		v.summary = brief.Summarize(ctx, d.Text, brief.Steps(ctx, d.Text), v.Upgrade)
	}
	return v
}

func (v *upgradeView) isGenuine() bool { return v.Constitution != nil && v.Constitution.Genuine }

// writeUpgrade writes the versions between two texts, and nothing for other proposals.
func (v *upgradeView) writeUpgrade(w io.Writer, before, after string) {
	if v.Upgrade == nil {
		return
	}
	fmt.Fprintf(w, "%s%s\n", before, escape.Line(v.summary))
	if v.Upgrade.Now != "" {
		fmt.Fprintf(w, "  Now: %s\n", v.Upgrade.Now)
	}
	fmt.Fprintf(w, "  New: %s\n%s", v.Upgrade.Next, after)
}

// splitDoubts separates the first warnings, which say that the view itself is incomplete or not to
// be trusted. Only they come before what a proposal does.
func splitDoubts(list []client.Warning) (doubts, others []client.Warning) {
	for i, w := range list {
		if !review.IsDoubt(w) {
			return list[:i], list[i:]
		}
	}
	return list, nil
}

var rankHeadings = map[string]string{
	review.Danger: "Serious:", review.Caution: "To check:", review.Note: "To know:",
}

// writeRanked writes sorted warnings under a heading for each rank, and then the lines that make a
// constitution differ from the genuine one. If there is any of that, it stands between two texts.
func (v *upgradeView) writeRanked(w io.Writer, list []client.Warning, before, after string) {
	if len(list) == 0 {
		return
	}
	for i, warning := range list {
		if rank := review.RankOf(warning); i == 0 || rank != review.RankOf(list[i-1]) {
			fmt.Fprintf(w, "%s%s\n", before, rankHeadings[rank])
		}
		review.WriteWarnings(w, list[i:i+1])
		before = "\n"
	}
	if v.Constitution != nil && v.Constitution.Deviation != nil {
		fmt.Fprintln(w, "\nThe genuine constitution is altered in these lines:")
		writeDiffLines(w, v.Constitution.Deviation)
	}
	fmt.Fprint(w, after)
}
