package app

import (
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

func TestSchedule(t *testing.T) {
	schedule := func(c *Ctx) error {
		c.OnLocalCommit(func(ledger.TxID) error {
			fixture.Fails(t, fixture.Err(c.Now()), "the transaction is over")
			fixture.Fails(t, c.Schedule(time.Now(), "/job", nil), "only the handler")
			return nil
		})
		if err := c.Schedule(time.Unix(0, 0), string(c.Body()), []int{1}); err != nil {
			return c.Text(400, err.Error())
		}
		return nil
	}
	echo := func(c *Ctx) error { return c.Text(200, c.Caller().Policy+string(c.Body())) }
	namesake := Custom("scheduler", func(*Ctx) (*Caller, error) { return nil, nil })
	w := newTestServer(t, func(a *App) error {
		a.Handle("POST", "/schedule", schedule, open)
		a.Handle("GET", "/schedule", schedule, open, ReadOnly())
		a.Handle("POST", "/job", echo, Auth(NoAuth, Scheduler))
		a.Handle("POST", "/namesake", echo, Auth(namesake))
		return nil
	})
	fixture.Contains(t, w.send("GET", "/schedule", "/job").Body, "an endpoint that writes")
	fixture.Contains(t, w.send("POST", "/schedule", "/namesake").Body, "the path must be")
	fixture.Equal(t, string(w.send("POST", "/job", "").Body), "no_auth")
	w.send("POST", "/schedule", "/job")
	for _, want := range []string{"scheduler[1]", ""} {
		_, result, err := w.front.RunNextJob(t.Context())
		fixture.Returns(string(result.Body), err)(t, want)
	}
}
