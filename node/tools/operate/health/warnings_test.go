package health

import (
	"strings"
	"testing"
	"time"

	"concordat/governance/electorate"
	"concordat/node/nodeapi"
	"concordat/tests/fixture"
)

func TestAllIsNotWellAboveAWarning(t *testing.T) {
	for want, change := range map[string]func(*Facts){
		"a change of the members": func(f *Facts) {
			f.Readiness.Electorate.Changes = []electorate.Change{
				{At: 1 << 40, Former: []string{"x"}},
			}
			f.Readiness.AuthorityAt = 1
		},
		"does not take part": func(f *Facts) { f.Seats = []Seat{{Address: "a:1", WaitingFor: "a seat"}} },
		"cannot be reached":  func(f *Facts) { f.Unreachable = []nodeapi.Progress{{ID: "d"}} },
	} {
		f := readyFacts()
		fixture.Equal(t, Summarize(f, time.Now()).Well, true)
		change(f)
		s := Summarize(f, time.Now())
		fixture.Contains(t, s.Service, want)
		fixture.Equal(t, s.Well || strings.Contains(s.Service, "all is well"), false, want)
		fixture.Equal(t, s.Severity, Notice, "the exit code stays")
	}
}
