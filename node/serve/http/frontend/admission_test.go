package frontend

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger/refusal"
	"concordat/node/host/budget"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

func expectRefusedForBacklog(t *testing.T, r *server.Response) {
	t.Helper()
	fixture.Equal(t, r.Status, 503)
	fixture.Equal(t, r.Get("retry-after"), "1")
	fixture.Equal(t, r.NotExecuted, true)
	fixture.Contains(t, r.Body, CodeTooManyPendingTransactions)
}

// postAs sends a body of so many bytes, in a new session.
func (w *world) postAs(user, target string, size int, header ...string) *server.Response {
	return w.callOn(server.NewSession(w.session.Interface, "", nil), "POST", target,
		strings.Repeat("x", size), append(header, "x-user", user)...)
}

func TestWritesWaitForTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := NewWriteGate(0)
		w := newWorld(t, func(c *Config) {
			withBudget(new(*budget.Budget))(c)
			c.Writes = gate
		})
		const large = "/app/hungry?write=1"
		fixture.Equal(t, w.postAs("a", large, 0).Status, 200)
		began := time.Now()
		expectRefusedForBacklog(t, w.postAs("a", large, 0))
		fixture.Equal(t, time.Since(began), admissionTimeout)
		expectRefusedForBacklog(t, w.postAs("a", large, 0, headerWait, "committed;timeout=1s"))
		fixture.Equal(t, time.Since(began), admissionTimeout+time.Second)
		expectRefusedForBacklog(t, w.postAs("m", "/gov/hungry?write=1", maxVoteBytes+1))
		fixture.Equal(t, w.ledger.Last().Seqno, 1, "the refused requests wrote nothing")

		began = time.Now()
		fixture.Equal(t, w.postAs("b", "/app/hungry", 0).Status, 200, "a small write")
		fixture.Equal(t, w.callAs("a", "GET", "/app/hungry").Status, 200, "a read")
		fixture.Equal(t, w.postAs("m", "/gov/hungry?write=2", 1000).Status, 200, "a deciding vote")
		fixture.Equal(t, time.Since(began), 0)

		time.AfterFunc(time.Second, func() { gate.Committed(w.ledger.Last()) })
		fixture.Equal(t, w.postAs("a", large, 0).Status, 200)
		fixture.Equal(t, w.ledger.Last().Seqno, 4, "the queued request wrote once")
		fixture.Equal(t, w.ledger.store.Stats().ActiveTransactions, 0)

		gate.Committed(w.ledger.Last())
		time.Sleep(time.Minute)
		w.ledger.refuse = refusal.ErrNotPrimary
		fixture.Equal(t, w.postAs("a", large, 0).Status, 503)
		w.ledger.refuse = nil
		fixture.Equal(t, w.postAs("a", large, 0).Status, 200, "after a write that was not sequenced")
	})
}

func TestABackupForwardsNoMoreThanItsLinkCarries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, withBudget(new(*budget.Budget)))
		p.at = newWorld(t, withBudget(new(*budget.Budget)))
		onItsWay, _ := p.front.forwards.TryAdmit(900_000)
		expectRefusedForBacklog(t, p.postAs("a", "/app/hungry", 900_000))
		fixture.Equal(t, p.carried, 0, "the refused request did not cross the link")
		fixture.Equal(t, p.postAs("b", "/app/hungry", 100).Status, 200, "a small write")
		fixture.Equal(t, p.postAs("m", "/gov/hungry", 1000).Status, 200, "a vote")
		time.AfterFunc(time.Second, onItsWay.Passed)
		for range 3 {
			fixture.Equal(t, p.postAs("a", "/app/hungry", 900_000).Status, 200)
		}
	})
}

func TestALargeRequestWaitsLongerForItsCommit(t *testing.T) {
	for size, want := range map[int]time.Duration{
		100_000: 10 * time.Second, 1 << 20: 14 * time.Second, 7 << 20: 25 * time.Second,
	} {
		req := &server.Request{Body: make([]byte, size)}
		fixture.Equal(t, fixture.Must(parseWaitHeader(req))(t).timeout, want)
		req.Fields = []server.Field{{Name: headerWait, Value: "committed;timeout=2s"}}
		fixture.Equal(t, fixture.Must(parseWaitHeader(req))(t).timeout, 2*time.Second)
	}
}
