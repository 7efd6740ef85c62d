package app

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

var open = Auth(NoAuth)

// TestBuildReportsAllEndpointErrors: one start reports all of them, each with advice.
func TestBuildReportsAllEndpointErrors(t *testing.T) {
	type bad struct {
		X []string `query:"x"`
	}
	ok := func(*Ctx) error { return nil }
	_, err := Build(func(a *App) error {
		a.Handle("GET", "/a", ok)
		a.Handle("get", "/b", ok, open)
		a.Handle("GET", "c", ok, open)
		a.Handle("GET", "/app/d", ok, open)
		a.Handle("GET", "/e/{x", ok, open)
		a.Handle("GET", "/f/{x}/{x}", ok, open)
		a.Handle("GET", "/g", nil, open)
		a.Handle("GET", "/h", ok, open)
		a.Handle("GET", "/h", ok, open)
		a.Handle("GET", "/i", ok, open, ReadOnly(), AfterCommitWithReceipt(ReceiptCOSE))
		a.Handle("GET", "/j", ok, Auth(Policy{}))
		a.Handle("GET", "/k", ok, Auth(AllOf(JWT, JWT)), AnyAudience())
		a.Handle("GET", "/n", ok, Auth(JWT))
		JSON(a, "GET", "/l", func(*Ctx, bad) (None, error) { return None{}, nil }, open)
		a.Handle("GET", "/m", ok, open, MaxBody(-1))
		return nil
	})(newTestHost(slog.Default()))
	if err == nil {
		t.Fatal("taken")
	}
	for _, want := range []string{
		"GET /n: it would admit tokens that were made for other applications",
		"GET /a: nothing says who may call it: add app.Auth(app.UserCert)",
		"get /b: the method must be one of DELETE, GET", "GET c: the path must begin with a slash",
		"GET /app/d: leave /app out", "GET /e/{x: Invalid templated path",
		"GET /f/{x}/{x}: Invalid templated path", "GET /g: there is no handler",
		"GET /h: is registered twice", "GET /i: only transactions that write have a receipt",
		`GET /j: the node has no policy ""`, "GET /k: AND authentication policy contains duplicate",
		"GET /l: field X of app.bad cannot be a parameter",
		"GET /m: app.MaxBody must not be negative",
	} {
		if !strings.Contains(err.Error(), "endpoint "+want) {
			t.Errorf("nothing of %q in\n%v", want, err)
		}
	}
	fixture.Equal(t, strings.Count(err.Error(), "\n")+1, 14, "mistakes in", err)
	cause := errors.New("no such file")
	if _, err := Build(func(*App) error {
		return cause
	})(newTestHost(slog.Default())); !errors.Is(err, cause) {
		t.Errorf("%v", err)
	}
}

// note is typed input from body, path and query.
type note struct {
	ID    uint32   `path:"id" json:"-"`
	Loud  *bool    `query:"loud" json:"-"`
	Scale *float64 `query:"scale" json:"-"`
	By    string   `query:"by" json:"-"`
	Text  string   `json:"text"`
	Tags  []string `json:"tags,omitempty"`
	Extra *int     `json:"extra"`
}

func TestTypedEndpoints(t *testing.T) {
	w := newTestServer(t, func(a *App) error {
		JSON(a, "PUT", "/notes/{id}", func(_ *Ctx, n note) (string, error) {
			b, err := json.Marshal(n)
			return fmt.Sprintf("%d %v %v %s %s", n.ID, n.Loud != nil && *n.Loud,
				n.Scale != nil, n.By, b), err
		}, open)
		JSON(a, "POST", "/none", func(*Ctx, None) (None, error) { return None{}, nil }, open)
		JSON(a, "POST", "/nil", func(*Ctx, None) (*note, error) { return nil, nil }, open)
		JSON(a, "POST", "/sum", func(_ *Ctx, list []int) (sum int, _ error) {
			for _, n := range list {
				sum += n
			}
			return sum, nil
		}, open)
		JSON(a, "POST", "/itself", func(c *Ctx, _ None) (int, error) {
			c.Text(201, "made")
			return 0, ErrAnswered
		}, open)
		JSON(a, "POST", "/refuse", func(*Ctx, None) (int, error) {
			return 0, fmt.Errorf("wrapped: %w", Errorf(418, "Teapot", "no"))
		}, open)
		JSON(a, "POST", "/query", func(c *Ctx, _ None) ([]string, error) {
			return []string{c.QueryText(), c.RawQuery()}, nil
		}, open)
		JSON(a, "POST", "/fail", func(*Ctx, None) (int, error) {
			return 0, errors.New("broken")
		}, open)
		return nil
	})
	for _, c := range []struct {
		method, target, body string
		status               int
		want                 string
	}{
		{"PUT", "/notes/7?by=me&loud=true&scale=1e3", `{"text":"a","ID":9}`, 200, `"7 true true me {\"text\":\"a\",\"extra\":null}"`},
		{"PUT", "/notes/7?by=me%20too", `{"text":"a","tags":["x"],"extra":3}`, 200, `"7 false false me too {\"text\":\"a\",\"tags\":[\"x\"],\"extra\":3}"`},
		{"PUT", "/notes/7?by=", `{"tags":[]}`, 400, `At #: key 'text' is missing`},
		{"PUT", "/notes/7?by=", ``, 400, `At #: key 'text' is missing`},
		{"PUT", "/notes/7?by=", `{"text":5}`, 400, `At #/text: type must be string`},
		{"PUT", "/notes/7?by=", `{"text":`, 400, `parse error`},
		{"PUT", "/notes/7", `{"text":"a"}`, 400, `Missing query parameter: by`},
		{"PUT", "/notes/7?by=&loud=1", `{"text":"a"}`, 400, `Invalid value for loud: \"1\" is not true or false`},
		{"PUT", "/notes/-7?by=", `{"text":"a"}`, 400, `"InvalidResourceName","message":"Invalid value for id`},
		{"PUT", "/notes/4294967296?by=", `{"text":"a"}`, 400, `is not a non-negative integer of its range`},
		{"POST", "/query?a=%26b%3D1+2", "", 200, `["a=&b=1 2","a=%26b%3D1+2"]`},
		{"POST", "/none", "", 204, ""},
		{"POST", "/nil", "", 204, ""},
		{"POST", "/sum", "[1,2,3]", 200, "6"},
		{"POST", "/sum", "", 400, "InvalidInput"},
		{"POST", "/itself", "", 201, "made"},
		{"POST", "/refuse", "", 418, "Teapot"},
		{"POST", "/fail", "", 500, "broken"},
	} {
		status, body := w.call(c.method, c.target, c.body)
		if status != c.status || !strings.Contains(body, c.want) {
			t.Errorf("%s %s %s\n got %d %s\nwant %d %s", c.method, c.target, c.body, status,
				body, c.status, c.want)
		}
	}
	if status, _ := w.call("POST", "/sum", "[1]", "accept", "text/html"); status != 406 {
		t.Errorf("accept: %d", status)
	}
}

func TestBodiesAreLimited(t *testing.T) {
	w := newTestServer(t, func(a *App) error {
		a.Handle("POST", "/x", func(c *Ctx) error {
			return c.Text(200, fmt.Sprint(len(c.Body())))
		}, open, MaxBody(3))
		return nil
	})
	if status, body := w.call("POST", "/x", "abc"); status != 200 || body != "3" {
		t.Errorf("%d %s", status, body)
	}
	if status, body := w.call("POST", "/x", "abcd"); status != 413 ||
		!strings.Contains(body, `"The body has 4 bytes; POST /x takes at most 3."`) {
		t.Errorf("%d %s", status, body)
	}
}

func TestCustomPolicies(t *testing.T) {
	door := Custom("door", func(c *Ctx) (*Caller, error) {
		if word, _ := c.Header("x-word"); word != "sesame" {
			return nil, Deny("the word is not %q", word)
		}
		return &Caller{ID: "guest", Extra: 40}, nil
	})
	w := newTestServer(t, func(a *App) error {
		a.Handle("GET", "/x", func(c *Ctx) error {
			return c.Text(200, fmt.Sprintf("%s %s %v", c.Caller().Policy,
				c.Caller().ID, c.Caller().Extra))
		}, Auth(door), ReadOnly())
		a.Handle("GET", "/both", func(c *Ctx) error {
			return c.Text(200, fmt.Sprint(c.Caller().Names, c.Caller().Each["door"].Extra))
		}, Auth(AllOf(door, NoAuth)), ReadOnly())
		return nil
	})
	if status, body := w.call("GET", "/x", "", "x-word", "sesame"); status != 200 ||
		body != "door guest 40" {
		t.Errorf("%d %s", status, body)
	}
	if status, body := w.call("GET", "/x", "", "x-word", "barley"); status != 401 ||
		!strings.Contains(body,
			`{"auth_policy":"door","code":"InvalidAuthenticationInfo","message":"the word is not \"barley\""}`) {
		t.Errorf("%d %s", status, body)
	}
	if status, body := w.call("GET", "/both", "", "x-word", "sesame"); status != 200 ||
		body != "[door no_auth] 40" {
		t.Errorf("%d %s", status, body)
	}
}

// commitOutcome is one call of a commit callback.
type commitOutcome struct {
	id        ledger.TxID
	committed bool
}

func TestCommitCallbacks(t *testing.T) {
	calls := make(chan commitOutcome, 16)
	count := NewMap("count", String, Uint64)
	w := newTestServer(t, func(a *App) error {
		a.Handle("POST", "/count/{how}", func(c *Ctx) error {
			n, _, err := count.Get(c, "n")
			if err != nil {
				return err
			}
			c.OnCommit(func(id ledger.TxID, committed bool) {
				calls <- commitOutcome{id, committed}
			})
			switch c.Param("how") {
			case "refused":
				count.Put(c, "n", n+1)
				return Errorf(409, "Conflict", "no")
			case "panics":
				c.OnCommit(func(ledger.TxID, bool) { panic("oh") })
				c.OnCommit(func(id ledger.TxID, committed bool) {
					calls <- commitOutcome{id, committed}
				})
			}
			return count.Put(c, "n", n+1)
		}, open)
		return nil
	})
	next := func() commitOutcome {
		t.Helper()
		select {
		case c := <-calls:
			return c
		case <-time.After(10 * time.Second):
			t.Fatal("nobody is told")
		}
		return commitOutcome{}
	}
	w.ledger.conflicts = 3 // runs that are repeated make no calls
	w.call("POST", "/count/up", "")
	w.call("POST", "/count/refused", "")
	w.call("POST", "/count/panics", "")
	w.call("POST", "/count/up", "")
	if len(calls) > 0 {
		t.Fatal("told before the commit")
	}
	w.ledger.decide(3, false)
	fixture.Equal(t, next(), commitOutcome{ledger.TxID{View: 2, Seqno: 3}, false}, "rolled back")
	w.ledger.decide(1, true)
	fixture.Equal(t, next(), commitOutcome{ledger.TxID{View: 2, Seqno: 1}, true}, "committed")
	w.ledger.decide(2, true)
	for range 2 { // a panic in one callback does not prevent the next
		fixture.Equal(t, next(), commitOutcome{ledger.TxID{View: 2, Seqno: 2}, true}, "committed")
	}
	if len(calls) > 0 {
		t.Errorf("told twice: %v", <-calls)
	}
	if log := w.log.String(); !strings.Contains(log, "a commit callback panicked") ||
		!strings.Contains(log, "POST /count/{how}") {
		t.Errorf("log: %s", log)
	}
}
