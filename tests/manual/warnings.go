package manual

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// warningLine matches a warning of a command. The records in a node's log are none: which of
	// those appear depends on the timing of the faults that a page describes. Nor are the findings
	// of a review, "WARNING Code: …", which are the result that the reader has asked for.
	warningLine = regexp.MustCompile(`(?m)^.*\b(?:warning|Warning|WARNING):.*$`)
	// warnsComment matches the comment that follows a block whose commands may warn.
	warnsComment = regexp.MustCompile(`<!-- warns: (.*?) -->`)
)

// timingWarnings are the warnings that only say that a follower, a signature or the loading of a
// model is slower than the command, or that Helm has ended its watch in the middle of an event.
var timingWarnings = []string{
	"has yet to be seen by the followers", "are not signed yet", "warning: still loading",
	"unable to decode an event from the watch stream: context canceled",
}

// unexpectedWarnings returns the warnings in the real output of a step that its page neither
// prints nor announces.
func (s Step) unexpectedWarnings(output string) []string {
	expected := slices.Concat(timingWarnings, s.Warnings,
		warningLine.FindAllString(s.Output, -1))
	return slices.DeleteFunc(warningLine.FindAllString(output, -1), func(warning string) bool {
		return slices.ContainsFunc(expected, func(text string) bool {
			return Step{Output: text}.Lacks(warning) == ""
		})
	})
}

// announcedWarnings returns the texts of the comments "warns" in a part of a page.
func announcedWarnings(text string) (warnings []string) {
	for _, match := range warnsComment.FindAllStringSubmatch(text, -1) {
		warnings = append(warnings, strings.TrimSpace(match[1]))
	}
	return warnings
}

// CheckWarnings fails a test for each of unexpectedWarnings.
func (s Step) CheckWarnings(t testing.TB, output string) {
	t.Helper()
	for _, warning := range s.unexpectedWarnings(output) {
		t.Errorf("the page does not expect %q of:\n%s", warning, s.Script)
	}
}
