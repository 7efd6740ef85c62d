package apptest

import (
	"testing"

	"concordat/node/app"
	"concordat/node/tools/develop/testbed"
)

// Observer is who tries to tell two scenarios apart. Each sees all that the one before it does.
type Observer = testbed.Observer

// LedgerReader sees the number and sizes of entries, their claims digests, and public writes.
func LedgerReader() Observer { return Observer{} }

// Host also sees the sizes of rows, requests and responses, statuses in the metrics, and the log.
func Host() Observer { return Observer{Host: true} }

// NamedCaller also gets the answers and events of a user, member, organisation or subject.
func NamedCaller(name string) Observer { return Observer{Caller: name} }

// Alike runs two scenarios on fresh services, and fails the test with the first difference that the
// observer sees. Each scenario runs several times, and what varies among its runs is logged as
// random. The test also fails if a request has no route, or if no handler returns.
func Alike(t testing.TB, build func(*app.App) error, observer Observer, a, b func(*Service)) {
	t.Helper()
	c := testbed.Comparison{Config: testbed.Config{Native: app.Build(build)}, Observer: observer}
	for next := c.Next(); next >= 0; next = c.Next() {
		if err := runScenario(t, &c, []func(*Service){a, b}[next]); err != nil {
			t.Error(err)
			return
		}
	}
	verdict := c.Verdict()
	for _, note := range verdict.Notes {
		t.Log(note)
	}
	if verdict.Failure != "" {
		t.Error(verdict.Failure)
	}
}

// ExpectNoHandler says that the requests of a scenario are meant to have no route or no valid
// caller, or that its handlers are meant to fail.
func (s *Service) ExpectNoHandler() { s.bed.ExpectNoHandler() }

func runScenario(t testing.TB, c *testbed.Comparison, scenario func(*Service)) (err error) {
	t.Helper()
	bed, err := c.Begin(t.Context())
	s := &Service{t, bed}
	s.check(err)
	defer func() { err = c.End(bed) }()
	scenario(s)
	return nil
}
