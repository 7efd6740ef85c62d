package apptest

import (
	"testing"

	"concordat/node/app"
	"concordat/node/tools/testbed"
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
// observer sees. The first scenario runs twice, to find out what is random.
func Alike(t testing.TB, build func(*app.App) error, observer Observer, a, b func(*Service)) {
	t.Helper()
	c := testbed.Comparison{Config: testbed.Config{Native: app.Build(build)}, Observer: observer}
	for _, scenario := range []func(*Service){a, b, a} {
		runScenario(t, &c, scenario)
	}
	if difference := c.Difference(); difference != "" {
		t.Error(difference)
	}
}

func runScenario(t testing.TB, c *testbed.Comparison, scenario func(*Service)) {
	t.Helper()
	bed, err := c.Begin(t.Context())
	s := &Service{t, bed}
	s.check(err)
	defer func() {
		if err := c.End(bed); err != nil {
			t.Error(err)
		}
	}()
	scenario(s)
}
