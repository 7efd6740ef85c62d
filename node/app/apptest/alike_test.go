package apptest_test

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/node/app"
	"concordat/node/app/apptest"
	"concordat/node/app/interior"
	"concordat/tests/fixture"
)

// errorLog keeps the failures of an assertion.
type errorLog struct {
	testing.TB
	text string
}

func (l *errorLog) Error(args ...any) { l.text += fmt.Sprint(args...) }

// Each handler gets a secret that is "1" or "9". The test names the first observer who learns it.
func TestEachObserverSeesItsOwnLeaks(t *testing.T) {
	rows := app.NewMap("rows", app.String, app.String)
	long := func(s string, n int) string { return strings.Repeat("x", n*int(s[0]-'0')) }
	observers := []apptest.Observer{
		apptest.LedgerReader(), apptest.Host(), apptest.NamedCaller("eve"),
	}
	var built *app.App
	for _, c := range []struct {
		first  int
		sees   string
		handle func(c *app.Ctx, secret string) error
	}{
		{0, "an entry", func(c *app.Ctx, s string) error { return rows.Put(c, "k", long(s, 1000)) }},
		{0, "a write to public:p", func(c *app.Ctx, s string) error {
			return rows.In("public:p").Put(c, "k", s)
		}},
		{0, "random salt", func(c *app.Ctx, s string) error {
			c.SetClaims(sha256.Sum256([]byte(s)))
			return nil
		}},
		{1, "in rows", func(c *app.Ctx, s string) error { return rows.Put(c, "k", long(s, 1)) }},
		{1, "a response", func(c *app.Ctx, s string) error { return app.Errorf(400, "", "%s", long(s, 500)) }},
		{1, "a log line", func(_ *app.Ctx, s string) error { interior.Host(built).Log.Info(s); return nil }},
		{2, "a body", func(_ *app.Ctx, s string) error { return app.Errorf(400, rand.Text(), "%s", s) }},
		{2, "a status", func(_ *app.Ctx, s string) error {
			if s == "1" {
				panic(s)
			}
			return nil
		}},
		{2, "an event", func(c *app.Ctx, s string) error { return c.Emit(c.Caller().Account, s, time.Hour) }},
		{3, "nothing", func(c *app.Ctx, s string) error {
			return app.NewMap("rows", app.String, app.PaddedJSONOf[string](64)).Put(c, "k", long(s, 1))
		}},
	} {
		build := func(a *app.App) error {
			built = a
			a.Confidential(app.Padding{})
			a.Handle("POST", "/{secret}", func(ctx *app.Ctx) error {
				return c.handle(ctx, ctx.Param("secret"))
			}, app.Auth(app.UserCert))
			return nil
		}
		with := func(secret string) func(*apptest.Service) {
			return func(s *apptest.Service) { s.User("eve", nil).Call("POST", "/app/"+secret, "") }
		}
		for n, observer := range observers {
			log := &errorLog{TB: t}
			if apptest.Alike(log, build, observer, with("1"), with("9")); n < c.first {
				fixture.Equal(t, log.text, "", c.sees, observer)
			} else {
				fixture.Contains(t, log.text, c.sees, "request 1, POST /app/1")
			}
		}
	}
}
