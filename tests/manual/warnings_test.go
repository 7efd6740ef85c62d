package manual

import (
	"fmt"
	"testing"

	"concordat/tests/fixture"
)

// errorRecorder takes the errors that would fail a test.
type errorRecorder struct {
	testing.TB
	errors []string
}

func (r *errorRecorder) Errorf(format string, args ...any) {
	r.errors = append(r.errors, fmt.Sprintf(format, args...))
}

func TestAnUnexpectedWarningFailsAPage(t *testing.T) {
	const (
		warns    = "```sh\necho 'dev: warning: no keys' >&2\n```\n"
		quiet    = "```sh\necho 'no warnings'\n```\n"
		terminal = "```sh terminal=a\necho 'WARNING: late'\n```\n<!-- test: shows a late -->\n"
	)
	for text, want := range map[string]int{
		quiet: 0, warns: 1, terminal: 1, terminal + terminal: 2,
		warns + "\n```text\ndev: warning: no …\n```\n": 0,
		warns + "\n```text\ndev\n```\n":                1,
		warns + "<!-- warns: no keys -->\n":            0,
		warns + "<!-- warns: no disk -->\n":            1,
		warns + "<!-- warns: no keys -->\n" + warns:    1,
	} {
		recorder := new(errorRecorder)
		t.Run("", func(t *testing.T) {
			recorder.TB = t
			NewShell(recorder, t.TempDir()).Run(Page{text})
		})
		fixture.Equal(t, len(recorder.errors), want, text, recorder.errors)
	}
}
