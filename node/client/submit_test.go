package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger/cose"
	"concordat/node/client/profile"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

const vectorsDir = "../../tests/vectors/testdata"

// mockNodes stands in for the network, so that tests can run on the clock of synctest.
type mockNodes func(*http.Request) mockAttempt

type mockAttempt struct {
	Wait, Fail, Code, Message, Body string
	Status                          int
	Headers                         map[string]string
	Replies                         bool // it names the attempt
}

func (m mockNodes) RoundTrip(r *http.Request) (*http.Response, error) {
	a := m(r)
	if a.Fail != "connect" {
		httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
	}
	if a.Fail != "" {
		return nil, errors.New(a.Fail)
	}
	w := httptest.NewRecorder()
	for name, value := range a.Headers {
		w.Header().Set(name, value)
	}
	if a.Replies {
		w.Header().Set(replyToHeader, r.Header.Get(AttemptHeader))
	}
	if a.Body != "" {
		w.WriteHeader(cmp.Or(a.Status, http.StatusOK))
		w.WriteString(a.Body)
	} else {
		refusalBody(a.Status, a.Code, a.Message)(w, r)
	}
	return w.Result(), nil
}

func mockClient(t *testing.T, nodes mockNodes) *Client {
	c := newTestService(t).client(0, "https://a.invalid", "https://b.invalid")
	c.http.Transport = nodes
	c.failures.tell = func(error) {}
	return c
}

type retryCase struct {
	Name, Key, Outcome string
	Read, Forever      bool
	Attempts           []mockAttempt
}

func TestRetryRules(t *testing.T) {
	for file, least := range map[string]int{"retries.json": 40, "replies.json": 15} {
		var vectors struct{ Cases []retryCase }
		fixture.Decode(t, fixture.File(t, vectorsDir, file), &vectors)
		fixture.Equal(t, len(vectors.Cases) > least, true)
		for _, c := range vectors.Cases {
			t.Run(c.Name, func(t *testing.T) { synctest.Test(t, c.run) })
		}
	}
}

func (c retryCase) run(t *testing.T) {
	sent, key, began := 0, c.Key, time.Now()
	service := mockClient(t, func(r *http.Request) mockAttempt {
		a := c.Attempts[min(sent, len(c.Attempts)-1)]
		sent++
		got := strings.Join(map[string][]string(r.Header)[keyHeader], ",")
		if key == "" {
			key = got
		}
		fixture.Equal(t, r.URL.Scheme, "https")
		fixture.Equal(t, r.Header.Get(waitHeader), a.Wait)
		fixture.Equal(t, r.Header.Get(readHeader) == "linearizable", c.Read)
		fixture.Equal(t, r.Header.Get(readOnlyHeader) == "true", c.Read)
		fixture.Equal(t, got != "", strings.HasSuffix(a.Wait, ";idempotent"), "has a key")
		fixture.Equal(t, got == "" || got == key, true, "keeps its key")
		return a
	})
	var err error
	switch {
	case c.Read:
		_, err = service.Read(t.Context(), "/app/pay")
	case c.Key != "":
		_, err = service.Submit(t.Context(), "POST", "/app/pay", 1, WithKey(c.Key))
	default:
		_, err = service.Submit(t.Context(), "POST", "/app/pay", 1)
	}
	for name, outcome := range map[string]error{
		"committed": nil, "refused": ErrRefused, "did not run": ErrNotRun, "unknown": ErrUnknown,
	} {
		fixture.Equal(t, errors.Is(err, outcome), name == c.Outcome, name, err)
	}
	if c.Forever {
		fixture.Equal(t, time.Since(began), callTimeout)
	} else {
		fixture.Equal(t, sent, len(c.Attempts), "attempts")
	}
}

func tempFile(t *testing.T, content []byte) string {
	path := filepath.Join(t.TempDir(), "file")
	fixture.Write(t, path, content)
	return path
}

func TestNodesThatAreDownOrForeignCauseNoDoubt(t *testing.T) {
	s := newTestService(t)
	foreign, askedForeign := newTestService(t).node(hangUp)
	own, _ := s.node(refusalBody(409, "InsufficientFunds", ""))
	c := fixture.Must(Connect([]string{s.deadAddress(), foreign, own}, tempFile(t, s.PEM),
		Token("secret")))(t)
	_, err := c.Submit(t.Context(), "POST", "/app/pay", nil)
	fixture.Fails(t, err, ErrRefused)
	fixture.Fails(t, err, "InsufficientFunds")
	fixture.Equal(t, askedForeign.Load(), 0)
}

// net/http must not resend on its own when a reused connection breaks.
func TestEveryLostAttemptIsSeen(t *testing.T) {
	s := newTestService(t)
	url, _ := s.node(refusalBody(200, "", ""), hangUp, refusalBody(401, "InvalidAuthenticationInfo", ""))
	c := s.client(0, url)
	fixture.Must(c.Read(t.Context(), "/app/balance"))(t)
	_, err := c.Submit(t.Context(), "POST", "/app/pay", 1, WithHeader("Idempotency-Key", "k"))
	fixture.Fails(t, err, ErrUnknown)
	failed, _ := errors.AsType[*CallError](err)
	fixture.Equal(t, failed.Key, "k")
	fixture.Equal(t, string(failed.Body), "1")
}

// A node takes the write and stays down. CCF would run it again, whatever its key.
func TestAKeyIsUnconfirmedUntilANodeKnowsKeys(t *testing.T) {
	for _, first := range []mockAttempt{
		{Fail: "reset"}, {Status: 504, Code: "Timeout"}, {Status: 504, Code: "Timeout", Replies: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			next := first
			c := mockClient(t, func(*http.Request) (a mockAttempt) {
				a, next = next, mockAttempt{Fail: "connect"}
				return a
			})
			_, err := c.Submit(t.Context(), "POST", "/app/pay", 1, FailFast(), OfferKey("k"))
			fixture.Fails(t, err, ErrUnknown)
			failed, _ := errors.AsType[*CallError](err)
			fixture.Equal(t, failed.IsKeyUnconfirmed, !first.Replies)
		})
	}
}

func TestACancelledWriteIsUnknownOnceItIsSent(t *testing.T) {
	s := newTestService(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	url, _ := s.node(func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-t.Context().Done()
	})
	for _, want := range []error{ErrUnknown, ErrNotRun} {
		_, err := s.client(0, url).Submit(ctx, "POST", "/app/pay", nil)
		fixture.Fails(t, err, want)
		fixture.Fails(t, err, context.Canceled)
	}
}

func TestARetryHasTheSameSignatureAndToken(t *testing.T) {
	var seen, attempts []string
	var body []byte
	c := mockClient(t, func(r *http.Request) mockAttempt {
		body = fixture.Must(io.ReadAll(r.Body))(t)
		attempts = append(attempts, r.Header.Get(AttemptHeader))
		r.Header.Del(AttemptHeader)
		seen = append(seen, fmt.Sprint(r.Header, body))
		return mockAttempt{Status: map[string]int{"a.invalid": 504, "b.invalid": 200}[r.URL.Host]}
	})
	user := pki.Host(t, "user", nil)
	as := SignedBy(tempFile(t, user.PEM), tempFile(t, fixture.Must(user.Key.PEM())(t)))
	c.caller.signer = fixture.Must(as.loadKey(&Options{}))(t)
	c.caller.token = func(context.Context) (string, error) { return fmt.Sprintln(len(seen)), nil }
	fixture.Must(c.Submit(t.Context(), "post", "/app/pay/é?to=a%2Fb", []int{5}))(t)
	fixture.Equal(t, attempts[0] != attempts[1], true)
	fixture.Equal(t, seen[1], seen[0])
	fixture.Contains(t, seen[0], "[Bearer 0] Content-Type:[application/cose]")
	signed := fixture.Must(cose.ParseUser(body))(t)
	fixture.Check(t, signed.Verify(user.Key.Public()))
	fixture.Equal(t, string(signed.Payload), "[5]")
	fixture.Equal(t, signed.Method+" "+signed.Target, "POST /app/pay/%C3%A9?to=a%2Fb")

	first := body
	fixture.Must(c.Submit(t.Context(), "POST", "/app/pay", first, WithHeader("content-type", coseType)))(t)
	fixture.SlicesEqual(t, body, first, "a later call")
}

func TestMistakesAreNotSent(t *testing.T) {
	c := mockClient(t, func(*http.Request) mockAttempt { return mockAttempt{Status: 200} })
	submit := func(method, path string, body any, options ...CallOption) error {
		return fixture.Err(c.Submit(t.Context(), method, path, body, options...))
	}
	for want, err := range map[string]error{
		"with a slash":      submit("POST", "@c.invalid/", nil),
		"escape #":          submit("POST", "/notes/a#b", nil),
		"URL escape":        submit("POST", "/100%", nil),
		"use Read":          submit("get", "/", nil),
		"unsupported type":  submit("POST", "/", t.Name),
		"no exported field": submit("POST", "/", map[string]any{"a": []any{bytes.NewBufferString("x")}}),
		"not UTF-8":         submit("POST", "/", &struct{ Name string }{"\xff"}),
		"a line of text":    submit("POST", "/", nil, WithKey("")),
		"use WithKey":       submit("POST", "/", nil, WithHeader("x-idempotency-key", "k")),
		"does not allow":    submit("POST", "/", nil, WithHeader("Authorization", "secret\nx")),
	} {
		fixture.Fails(t, err, want)
		fixture.Fails(t, err, ErrNotRun)
		fixture.Equal(t, strings.Contains(err.Error(), "secret"), false)
	}
}

func TestKeysAreUUIDv7(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.UnixMilli(0x017f22e279b0)))
		key := NewKey()
		const form = "017f22e2-79b0-7???-[89ab]???-????????????"
		fixture.Equal(t, fixture.Must(filepath.Match(form, key))(t), true, key)
		fixture.Equal(t, key == NewKey(), false)
	})
}

func TestPagesStayWithTheService(t *testing.T) {
	c := mockClient(t, func(r *http.Request) mockAttempt {
		return map[string]mockAttempt{
			"https://a.invalid/list":     {Body: `{"nextLink":"https://c.invalid/list?p=2"}`},
			"https://a.invalid/list?p=2": {Fail: "lost"},
			"https://b.invalid/list?p=2": {Body: `{"@nextLink":"?p=3"}`},
			"https://b.invalid/list?p=3": {Body: `{"nextLink":null}`},
		}[r.URL.String()]
	})
	var links []string
	for page, err := range c.Pages(t.Context(), "/list") {
		links = append(links, fixture.Must(page, err)(t).Next)
	}
	fixture.SlicesEqual(t, links, []string{"/list?p=2", "/list?p=3", ""})
}

func TestEventsOutlastAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		back := time.Now().Add(3 * callTimeout)
		c := mockClient(t, func(r *http.Request) mockAttempt {
			cursor := r.Header.Get("Last-Event-ID")
			if cursor != "" && time.Now().Before(back) {
				return mockAttempt{Fail: "connect"}
			}
			return map[string]mockAttempt{
				"":   {Body: `{"cursor":"C1","events":[{"cursor":"C1","value":1}]}`},
				"C1": {Body: `{"cursor":"C2","events":[{"cursor":"C2","value":2}]}`},
				"C2": {Status: 410, Code: "EventCursorLost"},
			}[cursor]
		})
		var values string
		var last error
		for event, err := range c.Events(t.Context(), "/app/events", "") {
			values, last = values+string(event.Value), err
		}
		fixture.Equal(t, values, "12")
		fixture.Fails(t, last, "EventCursorLost")
	})
}

func TestEventsAskForOneNewToken(t *testing.T) {
	page := mockAttempt{Body: `{"cursor":"C","events":[{"cursor":"C","value":1}]}`}
	expired, tokens := mockAttempt{Status: 401}, 0
	c := mockClient(t, func(*http.Request) mockAttempt {
		return []mockAttempt{expired, page, expired, page, expired, expired}[tokens-1]
	})
	c.caller.token = func(context.Context) (string, error) {
		tokens++
		return "token", nil
	}
	var refused []bool
	for _, err := range c.Events(t.Context(), "/app/events", "") {
		refused = append(refused, errors.Is(err, ErrRefused))
	}
	fixture.SlicesEqual(t, refused, []bool{false, false, true})
}

// A machine without power does not refuse a connection: it is silent.
func TestOnlyConnectingHasAShortTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		c := mockClient(t, func(r *http.Request) mockAttempt {
			if r.URL.Host == "a.invalid" {
				<-r.Context().Done()
				return mockAttempt{Fail: "connect"}
			}
			fixture.Equal(t, time.Since(began).Round(time.Second), 5*time.Second)
			httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
			time.Sleep(20 * time.Second)
			fixture.Check(t, r.Context().Err())
			return mockAttempt{Status: 409}
		})
		fixture.Fails(t, fixture.Err(c.Submit(t.Context(), "POST", "/app/pay", nil)), ErrRefused)
	})
}

func TestATextIsSentAsItIs(t *testing.T) {
	c := mockClient(t, func(r *http.Request) mockAttempt {
		fixture.Equal(t, string(fixture.Must(io.ReadAll(r.Body))(t)), `{"amount":1}`)
		return mockAttempt{Status: 200}
	})
	fixture.Must(c.Submit(t.Context(), "POST", "/app/pay", `{"amount":1}`))(t)
}

func TestAProfileGivesAddressesAndTrust(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("CONCORDAT_PROFILE", "")
	fixture.Fails(t, fixture.Err(ConnectProfile("", Credential{})), "concordat login")

	s, store := newTestService(t), profile.UserStore(os.Getenv)
	seed := s.deadAddress()
	moved, _ := s.node(refusalBody(200, "", ""))
	fixture.Check(t, store.Save(&profile.Profile{
		Name: "bank", URLs: []string{seed}, ServiceCert: tempFile(t, s.PEM), MemberKey: "unread",
	}))
	fixture.Write(t, fixture.Must(store.Load("bank"))(t).NodesFile(),
		fmt.Appendf(nil, `{"seeds":[%q],"nodes":[%q]}`, seed, moved))
	for _, name := range []string{"", "bank"} {
		c := fixture.Must(ConnectProfile(name, Credential{}))(t)
		fixture.Must(c.Read(t.Context(), "/app/balance"))(t)
	}
	fixture.Fails(t, fixture.Err(ConnectProfile("other", Credential{})), profile.ErrUnknown)
}

func TestAFailedCheckLeavesAWriteInDoubt(t *testing.T) {
	c := mockClient(t, func(*http.Request) mockAttempt { return mockAttempt{Fail: "lost"} })
	checks := 0
	check := BeforeEachAttempt(func(context.Context) error {
		if checks++; checks == 1 {
			return nil
		}
		return &CallError{Outcome: ErrNotRun, Cause: ErrEvidence}
	})
	_, err := c.Submit(t.Context(), "POST", "/app/pay", 1, check)
	fixture.Fails(t, err, ErrUnknown)
	fixture.Fails(t, err, ErrEvidence)
	fixture.Equal(t, errors.Is(err, ErrNotRun), false)
}
