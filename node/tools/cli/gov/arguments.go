package gov

import (
	"fmt"
	"io"
	"strings"

	"concordat/governance/action"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/node/tools/review"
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

// writeActions writes the sentence of each action, and below it the arguments that belong to it.
// These are in the order of their actions.
func writeActions(w io.Writer, actions []action.Step, arguments []review.Argument) {
	for number := range len(actions) + 1 {
		if number > 0 {
			action := actions[number-1]
			fmt.Fprintf(w, "  %d. %s: %s\n", number, escape.Exact(action.Name),
				escape.Line(action.Sentence))
		}
		for ; len(arguments) > 0 && arguments[0].Action == number; arguments = arguments[1:] {
			writeArgument(w, arguments[0])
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
