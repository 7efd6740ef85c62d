package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger/answer"
	"concordat/ledger/padding"
	"concordat/ledger/refusal"
	"concordat/node/host/budget"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// guessing makes endpoints that write only after a wrong guess, and then call afterwards.
func guessing(sizes padding.Sizes, afterwards func(*Context) error) func(*Config) {
	e := Endpoint{Verb: "GET", Path: "/try/{guess}", Padding: sizes, Idempotency: &Idempotency{},
		Auth:      []Policy{fixedPolicy{name: "user_cert"}},
		ProvenApp: func(*Context) answer.App { return answer.App{} },
		Handler: func(c *Context) error {
			if c.Tx().Map("tries").Size() > 2 || c.Param("guess") == "right" {
				return c.Raw(204, "", nil)
			}
			c.Tx().Map("tries").Put([]byte("k"), make([]byte, 9000))
			c.SetApplyWrites(true)
			c.Resp.Status = 403
			return afterwards(c)
		}}
	return func(c *Config) { c.addToApp(e) }
}

func doNothing(*Context) error { return nil }

func (w *world) hasCountedATry() bool {
	tx := w.ledger.Begin()
	defer tx.Release()
	return tx.Map("tries").Size() > 0
}

func TestNoLengthOfAQueryDropsOneOutcome(t *testing.T) {
	w := newWorld(t, guessing(padding.Sizes{}, func(c *Context) error {
		c.SetClaims([32]byte{1})
		return c.Raw(403, strings.Repeat("t", maxResponseType), nil)
	}))
	refused := 0
	for n := 3000; n < 4096; n++ {
		query := "?" + strings.Repeat("x", n)
		right := w.call("GET", "/app/try/right"+query, "").Status
		wrong := w.call("GET", "/app/try/wrong"+query, "").Status
		if right == 400 && wrong == 400 {
			refused++
		} else if right != 204 || wrong != 403 {
			t.Fatalf("with %d bytes the guesses get %d and %d", n, right, wrong)
		}
	}
	fixture.Equal(t, refused > 0 && refused < 1000, true, refused)
}

func TestATryCountsHoweverItsRunEnds(t *testing.T) {
	var hangUp func()
	for name, c := range map[string]struct {
		sizes padding.Sizes
		then  func(*Context) error
	}{
		"a bad header":     {then: func(c *Context) error { c.Resp.Set("x", "\n"); return nil }},
		"a long type":      {then: func(c *Context) error { return c.Raw(403, strings.Repeat("t", 5000), nil) }},
		"a type not UTF-8": {then: func(c *Context) error { return c.Raw(403, "\xff", nil) }},
		"a panic":          {padding.Default, func(*Context) error { panic("no") }},
		"a hungry script":  {padding.Default, func(c *Context) error { c.ChargeScript(99 * mib); return nil }},
		"no memory for the response": {then: func(c *Context) error {
			unread := c.Frontend.cfg.Budget.Responses.Lease(c.budgetCaller())
			unread.ForceSize(8 * mib)
			return c.Raw(403, "", make([]byte, mib))
		}},
		"a hang-up on a script": {then: func(c *Context) error {
			hangUp()
			c.SetApplyWrites(c.ScriptContext().Err() == nil)
			return nil
		}},
		"a hang-up": {padding.Default, func(c *Context) error {
			hangUp()
			c.SetApplyWrites(c.Ctx.Err() == nil)
			return nil
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, func(config *Config) {
				withBudget(new(*budget.Budget))(config)
				guessing(c.sizes, c.then)(config)
				config.MaxTransaction = uint64(c.sizes.Entry) // less than a try writes
			})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			hangUp = cancel
			w.handle(ctx, w.session, &server.Request{Method: "GET", Target: "/app/try/wrong"})
			fixture.Equal(t, w.hasCountedATry(), true, name)
		})
	}
}

func TestAWishToReadDropsNoTry(t *testing.T) {
	for method, header := range map[string][]string{"HEAD": nil, "GET": {headerReadOnly, "true"}} {
		w := newWorld(t, guessing(padding.Sizes{}, doNothing))
		fixture.Equal(t, w.call(method, "/app/try/wrong", "", header...).Status, 403)
		fixture.Equal(t, w.hasCountedATry(), true, method)
	}
}

func TestRefusalsOfAConfidentialAppHitAllOutcomesAlike(t *testing.T) {
	for name, c := range map[string]struct {
		arrange func(*world)
		method  string
		header  []string
	}{
		"no commit":        {},
		"no commit, proof": {header: []string{headerWait, answer.Wait}},
		"no commit, key":   {header: []string{HeaderIdempotencyKey, "k"}},
		"HEAD":             {method: "HEAD"},
		"only a read":      {header: []string{headerReadOnly, "true"}},
		"conflicts":        {arrange: func(w *world) { w.ledger.conflicts = 1000 }},
		"deposed":          {arrange: func(w *world) { w.ledger.refuse = refusal.ErrNotPrimary }},
		"a limit":          {arrange: func(w *world) { w.front.cfg.MaxTransaction = 5 }},
		"full disks": {arrange: func(w *world) {
			w.front.cfg.DiskFull = func(string) bool { return true }
		}},
		"no time": {arrange: func(w *world) {
			w.front.cfg.Clock = func() (time.Time, error) {
				return time.Time{}, errors.New("alone")
			}
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			seen := map[string]string{}
			for _, guess := range []string{"right", "wrong"} {
				w := newWorld(t, guessing(padding.Default, doNothing))
				if c.arrange != nil {
					c.arrange(w)
				}
				for _, body := range []string{"", "", "another"} { // with a key these are repeats
					r := w.call(cmp.Or(c.method, "GET"), "/app/try/"+guess, body, c.header...)
					seen[guess] += fmt.Sprintln(formatResponse(r), r.NotExecuted, r.Effect, r.Block)
				}
			}
			fixture.Equal(t, seen["right"], seen["wrong"], name)
		})
	}
}

func TestARunThatCannotBeRecordedDoesNotBegin(t *testing.T) {
	never := func(*Context) error { t.Error("the handler ran"); return nil }
	p := newPair(t, func(c *Config) {
		c.addToApp(Endpoint{
			Verb: "POST", Path: "/local", Forwarding: ForwardNever, Padding: padding.Default,
			Handler: never,
		})
	})
	p.call("POST", "/app/local", "")
	fixture.Equal(t, p.carried, 1)

	w := newWorld(t, guessing(padding.Default, never))
	w.session.View = 1
	fixture.Contains(t, w.send("GET", "/app/try/wrong", ""), CodeSessionConsistencyLost)
}

func TestABackupThatLacksTheDeploymentStillWaitsAndPads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, guessing(padding.Sizes{}, doNothing))
		p.at = newWorld(t, guessing(padding.Default, doNothing))
		r := p.call("GET", "/app/try/wrong", "")
		fixture.Equal(t, r.Status, 504)
		fixture.Equal(t, r.Block, padding.Default.Response)
	})
}

func TestACallersLengthTipsNoStoredResponseIntoTheNextBlock(t *testing.T) {
	size := func(subject, body int) int {
		claims := answer.Claims{
			Caller: []answer.Credential{{Subject: strings.Repeat("s", subject)}},
		}
		proof := headerField(answer.Header, encodeHeaderValue(fixture.Must(claims.Append(nil))(t)))
		r := ForwardedResponse{Fields: []server.Field{proof}, Body: make([]byte, body), Length: -1}
		return len(fixture.Must(r.marshalPadded(256))(t))
	}
	for body := range 256 {
		fixture.Equal(t, size(1, body), size(402, body), body)
		fixture.Equal(t, (size(1, body)-size(1, 0))%256, 0, body)
	}
}
