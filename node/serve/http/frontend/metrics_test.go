package frontend

import (
	"fmt"
	"testing"
	"time"

	"concordat/node/host/metrics"
	"concordat/tests/fixture"
)

// responseCounts returns the number of an actor's responses by class.
func responseCounts(w *world, actor string) (n [metrics.Classes]uint64) {
	for i := range n {
		n[i] = metrics.Sum(&w.front.Metrics().Answers[actor][i]).Count
	}
	return n
}

func TestResponsesAreCounted(t *testing.T) {
	w := afterWorld(t)
	commitContinuously(t, w)
	w.call("GET", "/node/state", "")
	w.call("POST", "/app/fail", "x")
	w.call("POST", "/unknown", "x")
	w.call("POST", "/app/put", "x", headerWait, "never")
	w.call("POST", "/app/put", "x")
	w.call("POST", "/app/after/plain", "") // once, although it waits for its commit
	fixture.Equal(t, responseCounts(w, "app"), [...]uint64{2, 0, 3, 0}, "app")
	fixture.Equal(t, responseCounts(w, "node"), [...]uint64{1, 0, 0, 0}, "node")
}

// TestResponseLatency: it begins when the request came, and pipelined requests follow each other.
func TestResponseLatency(t *testing.T) {
	w := newWorld(t, nil)
	w.session.Heard = metrics.Now() - time.Hour
	w.call("GET", "/node/state", "")
	w.call("GET", "/node/state", "")
	d := metrics.Sum(&w.front.Metrics().Answers["node"][0])
	if d.Count != 2 || d.Sum < time.Hour.Seconds() || d.Sum >= 2*time.Hour.Seconds() {
		t.Errorf("%d answers took %v s together, want one hour", d.Count, d.Sum)
	}
}

func TestConflictsAreCounted(t *testing.T) {
	w := newWorld(t, nil)
	w.call("POST", "/app/put", "x")
	w.before = func() { w.call("POST", "/app/put", "y") }
	w.call("POST", "/app/put", "z")
	fixture.Equal(t, w.front.Metrics().Conflicts, 1, "conflicts")
}

// A linearizable read begins again after its barrier, but not because of other writes.
func TestBarriersAreNoConflicts(t *testing.T) {
	w := newWorld(t, nil)
	w.app.install()
	got := w.call("GET", "/app/get", "", headerRead, readLinearizable)
	if n := w.front.Metrics().Conflicts; got.Status != 200 || n != 0 {
		t.Errorf("%d conflicts, want none: %s", n, formatResponse(got))
	}
}

// A read barrier costs an attempt, but is no conflict.
func TestObserverSeesConflicts(t *testing.T) {
	w := newWorld(t, nil)
	w.app.install()
	var seen []int
	w.front.cfg.Observe = func(c *Context) { seen = append(seen, c.Conflicts) }
	w.call("GET", "/app/get", "", headerRead, readLinearizable)
	w.ledger.conflicts = 2
	w.call("POST", "/app/put", "x")
	fixture.DeepEqual(t, seen, []int{0, 2})
}

// The observer sees each request once, after its last run, and knows what the request wrote.
func TestObserver(t *testing.T) {
	w := newWorld(t, nil)
	w.app.install()
	var seen []string
	w.front.cfg.Observe = func(c *Context) {
		seen = append(seen, fmt.Sprintf("%s %s %d, run %d, wrote %s", c.Req.Method, c.Path,
			c.Resp.Status, c.Attempt, c.Written()))
	}
	w.call("POST", "/app/put", "x")
	w.ledger.conflicts = 2
	w.call("POST", "/app/put", "x")
	w.ledger.conflicts = 0
	w.call("GET", "/app/get", "")
	w.call("POST", "/app/fail", "x")
	w.call("GET", "/app/nowhere", "")
	want := []string{
		"POST /app/put 200, run 1, wrote 2.1", "POST /app/put 200, run 3, wrote 2.2",
		"GET /app/get 200, run 1, wrote 0.0",
		"POST /app/fail 404, run 1, wrote 0.0", "GET /app/nowhere 404, run 1, wrote 0.0",
	}
	fixture.DeepEqual(t, seen, want, "saw")
}
