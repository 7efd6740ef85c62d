package app

import (
	"log/slog"
	"testing"

	"concordat/ledger"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

func TestIdempotentRefusesWhatARepeatWouldLack(t *testing.T) {
	m := NewMap("m", String, String)
	w := newTestServer(t, func(a *App) error {
		a.Handle("POST", "/a", func(c *Ctx) error {
			c.OnLocalCommit(func(ledger.TxID) error { return nil })
			c.ApplyWrites(true)
			return m.Put(c, "k", "v")
		}, open, Idempotent())
		return nil
	})
	_, body := w.call("POST", "/a", "")
	fixture.Contains(t, body, "use the option app.Finish")
	fixture.Equal(t, w.ledger.seqno, 0)

	_, err := Build(func(a *App) error {
		a.Handle("GET", "/a", func(*Ctx) error { return nil }, open, ReadOnly(), Idempotent())
		return nil
	})(newTestHost(slog.Default()))
	fixture.Contains(t, err.Error(), "app.Idempotent is for endpoints that write")
}

func TestFinishReadsAndCannotWrite(t *testing.T) {
	m := NewMap("m", String, String)
	w := newTestServer(t, func(a *App) error {
		a.Handle("POST", "/{how}", func(c *Ctx) error { return m.Put(c, "k", "v") }, open,
			Finish(func(c *Ctx, _ ledger.TxID) error {
				if c.Param("how") == "write" {
					return m.Put(c, "k", "late")
				}
				v, _, _ := m.Get(c, "k")
				c.Text(202, v)
				return ErrAnswered
			}))
		return nil
	})
	for how, want := range map[string]string{"read": "v", "write": "the transaction is over"} {
		r := w.send("POST", "/"+how, "")
		r.Later(r)
		fixture.Contains(t, string(r.Body), want)
		fixture.Equal(t, r.Status == 202, how == "read", r.Status)
	}
}

func TestAPanicOfAStyleLeavesTheNodesForm(t *testing.T) {
	w := newTestServer(t, func(a *App) error {
		a.Handle("GET", "/a", func(*Ctx) error { return nil }, open)
		a.RenderErrors(func(*Error) (string, []byte) { panic("a defect") })
		a.ResponseHeaders(func(Headers) { panic("a defect") })
		return nil
	})
	_, body := w.call("GET", "/b", "")
	fixture.Contains(t, body, `{"error":{"code":"ResourceNotFound"`)
	fixture.Contains(t, w.log.String(), "function=RenderErrors")
	fixture.Contains(t, w.log.String(), "function=ResponseHeaders")
}

func TestAValueOfTheQueryAddsNoParameter(t *testing.T) {
	type input struct {
		Name string  `query:"name"`
		Tags *string `query:"tags"`
	}
	w := newTestServer(t, func(a *App) error {
		JSON(a, "GET", "/a", func(_ *Ctx, in input) (input, error) { return in, nil }, open)
		return nil
	})
	_, body := w.call("GET", "/a?name=a%26tags%3Dx", "")
	fixture.Equal(t, body, `{"Name":"a&tags=x","Tags":null}`)
}

func TestOnlyUnavailableIsNoRefusal(t *testing.T) {
	w := newTestServer(t, func(a *App) error {
		a.Handle("POST", "/closed", func(*Ctx) error { return Errorf(503, "Closed", "no") }, open)
		a.Handle("POST", "/later", func(*Ctx) error { return Unavailable("Later", "ask") }, open)
		return nil
	})
	for path, want := range map[string]server.Effect{"/closed": server.WroteNothing, "/later": ""} {
		r := w.send("POST", path, "", server.HeaderAttempt, "a")
		fixture.Equal(t, r.Status, 503, path)
		fixture.Equal(t, r.Effect, want, path)
	}
}
