// Package diff shows people how two texts differ. A difference is lossless: with the old text it
// gives the new one, byte for byte. Its lines are raw, and Render makes them fit for a screen. A
// view that cannot show all of them uses Shorten, and begins with IncompleteWarning.
//
// The package is pure, and also runs in a browser.
package diff

import (
	"fmt"
	"slices"
	"strings"
)

// contextLines is the number of unchanged lines shown around a change.
const contextLines = 3

// hunkFormat has the numbers of the next line in the new and the old text.
const hunkFormat = "@@ line %d, was %d @@"

// noLineBreak follows an added or removed line that ends its text without a line break.
const noLineBreak = `\ no line break at the end`

// Texts returns the whole difference of two texts. The lines begin with +, - or a space, with @@
// where unchanged lines are skipped, or with \ for a note about the line before.
func Texts(old, new string) []string {
	return formatHunks(diffLines(slices.Collect(strings.Lines(old)),
		slices.Collect(strings.Lines(new))),
		func(out []string, o editOp) []string {
			line, ended := strings.CutSuffix(o.line, "\n")
			if out = append(out, string(o.sign)+line); !ended && o.sign != ' ' {
				out = append(out, noLineBreak)
			}
			return out
		})
}

// Lines does the same for two lists of lines.
func Lines(old, new []string) []string {
	return formatHunks(diffLines(old, new), func(out []string, o editOp) []string {
		return append(out, string(o.sign)+o.line)
	})
}

// editOp is one line of the difference.
type editOp struct {
	sign byte
	line string
}

// formatHunks writes the lines that change, and those around them.
func formatHunks(ops []editOp, write func(out []string, o editOp) []string) []string {
	shown := markContextLines(ops)
	out := []string{}
	o, n := 0, 0
	for i, op := range ops {
		if shown[i] {
			if i > 0 && !shown[i-1] {
				out = append(out, fmt.Sprintf(hunkFormat, n+1, o+1))
			}
			out = write(out, op)
		}
		if op.sign != '+' {
			o++
		}
		if op.sign != '-' {
			n++
		}
	}
	return out
}

// markContextLines marks the lines that change, and those around them.
func markContextLines(ops []editOp) []bool {
	shown := make([]bool, len(ops))
	for i, op := range ops {
		if op.sign == ' ' {
			continue
		}
		for j := max(0, i-contextLines); j <= min(len(ops)-1, i+contextLines); j++ {
			shown[j] = true
		}
	}
	return shown
}
