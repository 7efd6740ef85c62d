package gov

import (
	"fmt"
	"io"
	"time"

	"concordat/governance/action"
)

// noteView has the proposer's words under names that say whose they are.
type noteView struct {
	ProposerTitle  string `json:"proposerTitle,omitempty"`
	ProposerReason string `json:"proposerReason,omitempty"`
}

func newNoteView(text []byte) noteView {
	note := action.ParseNote(text)
	return noteView{note.Title, note.Reason}
}

// writeNote writes title and reason behind a margin, and then after. It writes nothing for a
// proposal without them.
func (n noteView) writeNote(w io.Writer, before, after string) {
	if n == (noteView{}) {
		return
	}
	lines := action.QuoteBlock(n.ProposerTitle)
	if n.ProposerTitle != "" && n.ProposerReason != "" {
		lines = append(lines, ">")
	}
	fmt.Fprintln(w, before+"The proposer's words, which nothing checks:")
	for _, line := range append(lines, action.QuoteBlock(n.ProposerReason)...) {
		fmt.Fprintf(w, "  %s\n", line)
	}
	fmt.Fprint(w, after)
}

// writeTitle writes the title alone, for a list.
func (n noteView) writeTitle(w io.Writer) {
	if n.ProposerTitle != "" {
		fmt.Fprintf(w, "  Proposer's title: %s\n", action.Quote(n.ProposerTitle))
	}
}

func formatSeconds(seconds uint64) string {
	return time.Unix(int64(seconds), 0).UTC().Format(time.RFC3339)
}
