// Package checklist keeps suites that follow a numbered list of CCF's behaviour complete.
package checklist

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// CheckComplete checks that each number of a list of this size occurs once.
func CheckComplete(t *testing.T, list string, size int, numbers []int) {
	t.Helper()
	slices.Sort(numbers)
	for no := 1; no <= size; no++ {
		if !slices.Contains(numbers, no) {
			t.Errorf("%s %d is missing", list, no)
		}
	}
	if len(numbers) != size {
		t.Errorf("%s has %d numbers, want %d, each once: %v", list, len(numbers), size, numbers)
	}
}

// CheckDocumented checks that tests/compat/DIFFERENCES.md gives a reason for exactly these
// differences, in rows of a table that begin with a word.
func CheckDocumented(t *testing.T, words string, want []string) {
	t.Helper()
	text := fixture.File(t, fixture.Root(t), "tests", "compat", "DIFFERENCES.md")
	var rows []string
	row := regexp.MustCompile(`(?m)^\| ((?:` + words + `) \d+) \| (.+) \|$`)
	for _, row := range row.FindAllStringSubmatch(string(text), -1) {
		rows = append(rows, row[1])
		if len(strings.Fields(row[2])) < 4 {
			t.Errorf("%s: %q is no reason", row[1], row[2])
		}
	}
	slices.Sort(rows)
	slices.Sort(want)
	if !slices.Equal(rows, want) {
		t.Errorf("the document names %s\nthe suite        %s", rows, want)
	}
}
