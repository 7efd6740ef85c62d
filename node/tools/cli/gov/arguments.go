package gov

import (
	"fmt"
	"io"
	"strings"

	"concordat/governance/action"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/node/tools/govern/review"
)

// What `gov show` prints of the arguments of one proposal without --full. Code is not among it.
const (
	maxArgumentLines = 100
	maxArgumentBytes = 8 << 10
)

// truncateArguments leaves out code, and the arguments that exceed maxLines or maxBytes in total.
// It returns the number of their lines.
func truncateArguments(arguments []review.Argument, maxLines, maxBytes int) (omitted int) {
	for i := range arguments {
		a := &arguments[i]
		lines := max(1, len(diff.RenderText(a.Text)))
		if a.InDiff || lines > maxLines || len(a.Text) > maxBytes {
			a.Text, a.Omitted = "", lines
			omitted += lines
			continue
		}
		maxLines, maxBytes = maxLines-lines, maxBytes-len(a.Text)
	}
	return omitted
}

// maxUnsummarized is the number of sentences above which a summary precedes them.
const maxUnsummarized = 5

// writeActions writes the sentence of each action, and below it the arguments that belong to it.
// Equal actions are written once.
func writeActions(w io.Writer, actions []action.Step, arguments []review.Argument) {
	writeFolded(w, actions, review.FoldSteps(actions, arguments), arguments)
}

// writeFolded is writeActions for a caller that shows fewer arguments than tell the actions apart.
func writeFolded(w io.Writer, actions []action.Step, folded []action.Folded,
	arguments []review.Argument) {
	byAction := map[int][]review.Argument{}
	for _, a := range arguments {
		byAction[a.Action] = append(byAction[a.Action], a)
	}
	if len(folded) > maxUnsummarized {
		fmt.Fprintf(w, "  In short: %s\n", escape.Line(action.Summarize(actions)))
	}
	for _, a := range byAction[0] {
		writeArgument(w, a)
	}
	for _, f := range folded {
		step := actions[f.First]
		fmt.Fprintf(w, "  %d. %s: %s%s\n", f.First+1, escape.Exact(step.Name),
			escape.Line(step.Sentence), f.Suffix())
		for _, a := range byAction[f.First+1] {
			writeArgument(w, a)
		}
	}
}

func writeArgument(w io.Writer, a review.Argument) {
	fmt.Fprintf(w, "     %s:", escape.Exact(a.Name))
	switch {
	case a.Omitted > 0:
		fmt.Fprintf(w, " %s\n", diff.Omissions{Lines: a.Omitted})
	case !a.InDiff && !strings.ContainsAny(a.Text, "\n\r\u2028\u2029"):
		fmt.Fprintf(w, " %s\n", escape.Exact(a.Text))
	default:
		fmt.Fprintln(w)
		writeListing(w, "     ", a.Text)
	}
}

// writeListing writes a text that a member wrote, behind a margin.
func writeListing(w io.Writer, indent, text string) {
	for _, line := range diff.RenderText(text) {
		fmt.Fprintf(w, "%s| %s\n", indent, line)
	}
}
