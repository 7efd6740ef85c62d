package action

import (
	"cmp"
	"fmt"
	"strings"

	"concordat/governance/action/note"
	"concordat/ledger/base/escape"
)

// Note is what a proposer says about a proposal.
type Note = note.Note

// Limits of a note, in characters and lines.
const (
	MaxTitleLength  = note.MaxTitleLength
	MaxReasonLength = note.MaxReasonLength
	MaxReasonLines  = note.MaxReasonLines
)

// Note returns the proposal's title and reason.
func (p Proposal) Note() Note { return note.Of(p.Doc) }

// ParseNote returns the note in the text of a proposal.
func ParseNote(text []byte) Note {
	p, _ := ParseProposal(text) // a text that is not JSON has no note
	return p.Note()
}

// NewTitle returns a title for a proposal that a program writes: one line, cut to fit.
func NewTitle(format string, args ...any) string {
	return escape.Truncate(escape.Line(fmt.Sprintf(format, args...)), MaxTitleLength-1)
}

// Quote returns a proposer's words on one line, in quotes that they cannot close.
func Quote(words string) string {
	return `"` + escape.Line(quoteEscaper.Replace(words)) + `"`
}

var quoteEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// blockWidth is the number of columns of a line of QuoteBlock. With an indent it fits a terminal.
const blockWidth = 64

// QuoteBlock returns a proposer's words as short lines behind a margin, so that no part of them can
// begin a line of a terminal.
func QuoteBlock(words string) (lines []string) {
	for line := range strings.Lines(words) {
		rest := escape.Line(strings.TrimRight(line, "\r\n"))
		for more := true; more; more = rest != "" {
			end := rowLength(rest)
			lines = append(lines, strings.TrimRight("> "+rest[:end], " "))
			rest = rest[end:]
		}
	}
	return lines
}

// rowLength returns how many bytes of a line fit blockWidth, up to a space if there is one. A
// character that may be wide counts twice.
func rowLength(line string) int {
	const firstWide = 0x1100
	width, afterSpace := 0, 0
	for i, r := range line {
		if width++; r >= firstWide {
			width++
		}
		if width > blockWidth {
			return cmp.Or(afterSpace, i)
		}
		if r == ' ' {
			afterSpace = i + 1
		}
	}
	return len(line)
}
