package apptest_test

import (
	"encoding/base64"
	"fmt"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/proof"
	"concordat/ledger/receipt"
	"concordat/node/app"
	"concordat/node/app/apptest"
	"concordat/tests/fixture"
)

func buildReminders(a *app.App) error {
	a.Handle("POST", "/reminders", func(c *app.Ctx) error {
		now, err := c.Now()
		if err != nil {
			return err
		}
		c.SetClaims(ledger.Digest{7})
		c.Text(200, string(c.Caller().Data))
		return c.Schedule(now.Add(time.Hour), "/remind/"+c.Caller().Account, nil)
	}, app.Auth(app.UserCert, app.MemberCert, app.JWT), app.AnyAudience(), app.Provable())
	a.Handle("POST", "/remind/{account}", func(c *app.Ctx) error {
		now, err := c.Now()
		if err != nil {
			return err
		}
		return c.Emit(c.Param("account"), now.Hour(), 24*time.Hour)
	}, app.Auth(app.Scheduler))
	return nil
}

func TestCallersTimeAndEvents(t *testing.T) {
	s := apptest.New(t, buildReminders)
	fixture.Equal(t, s.Anonymous().Call("POST", "/app/reminders", "").Status, 401)
	for n, c := range []*apptest.Caller{
		s.User("alice", nil), s.Member("alice", nil), s.Token(map[string]any{"sub": "alice"}),
	} {
		fixture.Equal(t, c.Call("POST", "/app/reminders", "").Claims, ledger.Digest{7})
		fixture.Equal(t, len(c.Events()), 0)
		fixture.Equal(t, len(s.AdvanceTime(2*time.Hour)), 1)
		fixture.Equal(t, fmt.Sprintf("%s", c.Events()), fmt.Sprintf("[%d]", 2*n+1))
	}
}

func TestProofsAreValid(t *testing.T) {
	s := apptest.New(t, buildReminders)
	r := s.User("alice", []int{1}).Do(apptest.Request{
		Method: "POST", Target: "/app/reminders",
		Headers: map[string]string{"x-concordat-wait": "committed+proof"},
	})
	decode := func(header string) []byte {
		return fixture.Must(base64.RawURLEncoding.DecodeString(r.Headers[header]))(t)
	}
	p := proof.Proof{
		Claims: decode("x-concordat-proof"), Response: []byte("[1]"),
		Receipt: decode("x-concordat-receipt"),
	}
	fixture.Must(p.Verify(s.Certificate(), receipt.Options{}))(t)
}

func TestAnAppIsSafeUnlessItAsksForCCF(t *testing.T) {
	for isCCF, wantRuns := range map[bool]int{false: 1, true: 2} {
		runs := 0
		s := apptest.New(t, func(a *app.App) error {
			if isCCF {
				a.LikeCCF()
			}
			a.Handle("POST", "/pay", func(c *app.Ctx) error {
				runs++
				c.Text(200, "paid")
				return c.Emit(c.Caller().Account, runs, time.Hour)
			}, app.Auth(app.UserCert, app.JWT), app.Audience("bank"))
			return nil
		})
		pay := apptest.Request{
			Method: "POST", Target: "/app/pay", Headers: map[string]string{"idempotency-key": "k"},
		}
		alice := s.User("alice", nil)
		alice.Do(pay)
		fixture.Equal(t, string(alice.Do(pay).Body), "paid")
		fixture.Equal(t, runs, wantRuns, isCCF)
		for audience, status := range map[string]int{"bank": 200, "shop": 401} {
			token := s.Token(map[string]any{"sub": "bob", "aud": audience})
			fixture.Equal(t, token.Call("POST", "/app/pay", "").Status, status, audience)
		}
	}
}
