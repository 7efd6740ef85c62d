// Package diff shows people how two texts differ, in bounded time and space. It is pure, and also
// runs in a browser.
package diff

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

const (
	// MaxLines is the number of lines shown of a difference.
	MaxLines = 120
	// MaxWidth is the number of bytes shown of a line.
	MaxWidth = 240
)

// around is the number of unchanged lines shown around a change.
const around = 3

// maxCells bounds the table in which two texts are compared. Texts with more differences are shown
// as replaced.
const maxCells = 4 << 20

// Texts returns the difference of two texts. The lines begin with +, - or a space, or with @@ where
// lines were left out.
func Texts(old, new string) []string {
	return Lines(strings.Split(old, "\n"), strings.Split(new, "\n"))
}

// Lines does the same for the lines of two texts.
func Lines(old, new []string) []string {
	ops := compare(old, new)
	shown := near(ops)
	var out []string
	skipped := false
	o, n := 0, 0
	for i, op := range ops {
		if !shown[i] {
			skipped = true
		} else {
			if len(out) >= MaxLines {
				return append(out, fmt.Sprintf("@@ and more: %d lines before, %d lines after @@",
					len(old), len(new)))
			}
			if skipped {
				out = append(out, fmt.Sprintf("@@ line %d, was %d @@", n+1, o+1))
				skipped = false
			}
			out = append(out, string(op.sign)+Cut(op.line))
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

// op is one line of the difference.
type op struct {
	sign byte
	line string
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

// compare aligns two texts: their common beginning and end, and the longest common subsequence of
// the rest.
func compare(old, new []string) (ops []op) {
	head := 0
	for head < len(old) && head < len(new) && old[head] == new[head] {
		head++
	}
	tail := 0
	for tail < len(old)-head && tail < len(new)-head &&
		old[len(old)-1-tail] == new[len(new)-1-tail] {
		tail++
	}
	for _, line := range old[:head] {
		ops = append(ops, op{' ', line})
	}
	ops = append(ops, align(old[head:len(old)-tail], new[head:len(new)-tail])...)
	for _, line := range old[len(old)-tail:] {
		ops = append(ops, op{' ', line})
	}
	return ops
}

func align(old, new []string) (ops []op) {
	common := [][]uint32(nil)
	if len(old) > 0 && len(new) > 0 && len(old) <= maxCells/len(new) {
		common = lengths(old, new)
	}
	i, j := 0, 0
	for i < len(old) || j < len(new) {
		switch {
		case common != nil && i < len(old) && j < len(new) && old[i] == new[j]:
			ops = append(ops, op{' ', old[i]})
			i, j = i+1, j+1
		case i < len(old) && (j == len(new) || common == nil || common[i+1][j] >= common[i][j+1]):
			ops = append(ops, op{'-', old[i]})
			i++
		default:
			ops = append(ops, op{'+', new[j]})
			j++
		}
	}
	return ops
}

// lengths returns the table of the lengths of the longest common subsequences of the texts' ends.
func lengths(old, new []string) [][]uint32 {
	cells := make([]uint32, (len(old)+1)*(len(new)+1))
	t := make([][]uint32, len(old)+1)
	for i := range t {
		t[i], cells = cells[:len(new)+1], cells[len(new)+1:]
	}
	for i := len(old) - 1; i >= 0; i-- {
		for j := len(new) - 1; j >= 0; j-- {
			if old[i] == new[j] {
				t[i][j] = t[i+1][j+1] + 1
			} else {
				t[i][j] = max(t[i+1][j], t[i][j+1])
			}
		}
	}
	return t
}

// Cut shortens a long line.
func Cut(line string) string {
	if len(line) <= MaxWidth {
		return line
	}
	cut := MaxWidth
	for cut > 0 && !utf8.RuneStart(line[cut]) {
		cut--
	}
	return fmt.Sprintf("%s… (%d bytes)", line[:cut], len(line))
}
