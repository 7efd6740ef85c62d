package diff

import (
	"fmt"
	"strings"

	"concordat/ledger/base/escape"
)

const (
	// MaxWidth is the number of bytes that TruncateName keeps, and the length from which a line is
	// long.
	MaxWidth = 240
	// maxBlankRun is the longest run of one blank line that is shown line by line.
	maxBlankRun = 3
)

// jsLineTerminators end a line for JavaScript, and with it a // comment, but not for a terminal.
const jsLineTerminators = "\r\u2028\u2029"

// Render returns the lines of a difference as people are to see them, and leaves nothing out. Each
// keeps its sign, and the rest is marked by escape.Exact. A run of blank lines is counted. Where a
// long line replaces another, a note says in which part they differ.
func Render(lines []string) []string {
	out := []string{}
	for i, n := 0, 0; i < len(lines); i += n {
		out, n = appendRendered(out, lines, i)
	}
	return out
}

// appendRendered adds the rows for the line at i, and returns how many lines they stand for.
func appendRendered(out, lines []string, i int) (_ []string, n int) {
	sign, text := "", lines[i]
	if strings.IndexAny(text, "+- ") == 0 {
		sign, text = text[:1], text[1:]
	}
	if n := countBlankRun(lines[i:], text); n > maxBlankRun {
		return append(out, fmt.Sprintf("%s%s⟨%d blank lines⟩", sign, escape.Exact(text), n)), n
	}
	out = appendRows(out, sign, text)
	if sign == "+" && len(text) > MaxWidth {
		out = appendChangeNote(out, lines[:i], text)
	}
	return out, 1
}

// RenderText does the same for a whole text, whose lines have no signs.
func RenderText(text string) []string {
	var lines []string
	for line := range strings.Lines(text) {
		lines = append(lines, " "+strings.TrimSuffix(line, "\n"))
	}
	lines = Render(lines)
	for i := range lines {
		lines[i] = lines[i][1:]
	}
	return lines
}

// countBlankRun returns how often the first line, which has that text, is repeated if it is blank.
func countBlankRun(lines []string, text string) (n int) {
	for blank := strings.TrimSpace(text) == ""; blank && n < len(lines) && lines[n] == lines[0]; {
		n++
	}
	return n
}

// appendRows adds a line, and begins a new row where JavaScript begins a new line.
func appendRows(out []string, sign, text string) []string {
	for start := sign; ; start = sign + "⟨continued⟩ " {
		rest := ""
		if i := strings.IndexAny(text, jsLineTerminators); i >= 0 {
			rest = strings.TrimLeft(text[i:], jsLineTerminators)
		}
		if out = append(out, start+escape.Exact(text[:len(text)-len(rest)])); rest == "" {
			return out
		}
		text = rest
	}
}

// appendChangeNote says where an added line differs from the one that was removed just before it. A
// change in minified code is not found otherwise.
func appendChangeNote(out, before []string, new string) []string {
	if n := len(before); n > 0 && before[n-1] == noLineBreak {
		before = before[:n-1]
	}
	if len(before) == 0 || !strings.HasPrefix(before[len(before)-1], "-") {
		return out
	}
	old, head, tail := before[len(before)-1][1:], 0, 0
	for head < min(len(old), len(new)) && old[head] == new[head] {
		head++
	}
	for tail < min(len(old), len(new))-head && old[len(old)-1-tail] == new[len(new)-1-tail] {
		tail++
	}
	if head+tail < MaxWidth {
		return out
	}
	out = append(out, fmt.Sprintf(`\ the two lines share their first %d and last %d bytes`,
		head, tail))
	old, new = old[head:len(old)-tail], new[head:len(new)-tail]
	if len(old)+len(new) > 2*MaxWidth {
		return out
	}
	return append(out, `\ between them was: `+escape.Exact(old),
		`\ between them is:  `+escape.Exact(new))
}

// Shorten returns the first lines that fit both limits, and the number of the others. It never cuts
// a line.
func Shorten(lines []string, maxLines, maxBytes int) (shown []string, omitted int) {
	n := 0
	for ; n < min(len(lines), maxLines) && len(lines[n]) <= maxBytes; n++ {
		maxBytes -= len(lines[n])
	}
	return lines[:n:n], len(lines) - n
}

// IncompleteCode is the code of the warning that a view leaves something out.
const IncompleteCode = "Incomplete"

// IncompleteWarning returns the first line of a view that omits lines. hint says how to see them.
func IncompleteWarning(omitted int, hint string) string {
	return strings.TrimSpace(fmt.Sprintf("WARNING %s: %s %s", IncompleteCode,
		Omissions{Lines: omitted}, hint))
}

// Omissions counts what a view leaves out.
type Omissions struct {
	Lines, Rows int
	Warnings    bool // there may be more of them
}

// String returns the sentences that say so, "" if nothing is left out.
func (o Omissions) String() string {
	var sentences []string
	count := func(n int, of string) {
		if n == 1 {
			sentences = append(sentences, "1 "+of+" is not shown.")
		} else if n > 1 {
			sentences = append(sentences, fmt.Sprintf("%d %ss are not shown.", n, of))
		}
	}
	count(o.Lines, "line")
	count(o.Rows, "row")
	if o.Warnings {
		sentences = append(sentences, "There may be more warnings.")
	}
	return strings.Join(sentences, " ")
}

// TruncateName shortens a long name for a message. It is not for code or data.
func TruncateName(line string) string {
	if len(line) <= MaxWidth {
		return line
	}
	return fmt.Sprintf("%s… (%d bytes)", escape.Prefix(line, MaxWidth), len(line))
}
