// Package diff shows people how two texts differ. A difference is lossless: with the old text it
// gives the new one, byte for byte. Its lines are raw, and Visible makes them fit for a screen. A
// view that has no room for all of them uses Shorten, and begins with Incomplete.
//
// The package is pure, and also runs in a browser.
package diff

import (
	"fmt"
	"slices"
	"strings"
)

// around is the number of unchanged lines shown around a change.
const around = 3

// noLineBreak follows an added or removed line that ends its text without a line break.
const noLineBreak = `\ no line break at the end`

// Texts returns the whole difference of two texts. The lines begin with +, - or a space, with @@
// where unchanged lines are skipped, or with \ for a note about the line before.
func Texts(old, new string) []string {
	return format(compare(slices.Collect(strings.Lines(old)), slices.Collect(strings.Lines(new))),
		func(out []string, o op) []string {
			line, ended := strings.CutSuffix(o.line, "\n")
			if out = append(out, string(o.sign)+line); !ended && o.sign != ' ' {
				out = append(out, noLineBreak)
			}
			return out
		})
}

// Lines does the same for two lists of lines.
func Lines(old, new []string) []string {
	return format(compare(old, new), func(out []string, o op) []string {
		return append(out, string(o.sign)+o.line)
	})
}

// op is one line of the difference.
type op struct {
	sign byte
	line string
}

// format writes the lines that change, and those around them.
func format(ops []op, write func(out []string, o op) []string) []string {
	shown := near(ops)
	out := []string{}
	o, n := 0, 0
	for i, op := range ops {
		if shown[i] {
			if i > 0 && !shown[i-1] {
				out = append(out, fmt.Sprintf("@@ line %d, was %d @@", n+1, o+1))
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

// near marks the lines that change, and those around them.
func near(ops []op) []bool {
	shown := make([]bool, len(ops))
	for i, op := range ops {
		if op.sign == ' ' {
			continue
		}
		for j := max(0, i-around); j <= min(len(ops)-1, i+around); j++ {
			shown[j] = true
		}
	}
	return shown
}
