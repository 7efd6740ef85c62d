package frontend

import (
	"fmt"
	"testing"
	"time"

	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// namedCaller takes the header x-user for the id of a registered user.
type namedCaller struct{ fixedPolicy }

func (namedCaller) Authenticate(c *Context) (*Identity, error) {
	if c.Req.Get("x-user") == "panic" {
		panic("a defect")
	}
	return &Identity{ID: c.Req.Get("x-user")}, nil
}

// One caller keeps 100 requests on a key. Another one waits for few of them.
func TestCallersTakeTurns(t *testing.T) {
	const steps = "add:k work:3ms"
	for name, send := range map[string]func(w *contended, caller byte){
		"users at one address": func(w *contended, caller byte) {
			s := server.NewSession(w.session.Interface, "", nil)
			w.callOn(s, "POST", "/app/user", steps, "x-user", fmt.Sprint(caller))
		},
		"anonymous, through a backup": func(w *contended, caller byte) {
			backup := &Context{
				Actor: appActor, Session: &server.Session{ForwardedFor: [16]byte{caller}},
				Req: &server.Request{Method: "POST", Target: "/app/do", Body: []byte(steps)},
			}
			raw := fixture.Must(backup.buildForwardedRequest(time.Minute).Marshal())(w.t)
			fixture.Must(w.front.Forwarded(w.t.Context(), raw))(w.t)
		},
	} {
		withContention(t, func(t *testing.T, w *contended) {
			w.app.routes = NewRoutes("app", []Endpoint{
				{Verb: "POST", Path: "/user", Auth: []Policy{namedCaller{}}, Handler: w.runSteps},
			})
			for range 100 {
				w.clients.Go(func() { send(w, 1); send(w, 1) })
			}
			time.Sleep(50 * time.Millisecond)
			before := w.count("k")
			for range 10 {
				send(w, 2)
			}
			if others := w.count("k") - before - 10; others < 9 || others > 20 {
				t.Errorf("%s: ten writes waited for %d of the other caller", name, others)
			}
			fixture.Equal(t, w.call("POST", "/app/user", steps, "x-user", "panic").Status, 500)
			w.clients.Wait()
			fixture.Equal(t, w.count("k"), 210, name)
		})
	}
}

// A primary of an earlier release gives the whole text to splitTarget.
func TestTheClientsAddressLeavesTheTargetAsItIs(t *testing.T) {
	for _, target := range []string{"/a", "/a?", "/a?b=c", "/a#b", "/a?b#c"} {
		r := ForwardedRequest{Target: target, Client: [16]byte{'?', '#', '%', 0, '&'}}
		got := fixture.Must(parseForwardedRequest(fixture.Must(r.Marshal())(t)))(t)
		fixture.Equal(t, got.Target, target)
		fixture.Equal(t, got.Client, r.Client)
		fixture.Equal(t, fmt.Sprintln(splitTarget(string(r.appendTarget(nil)[4:]))),
			fmt.Sprintln(splitTarget(target)))
	}
}

func TestACallerOfSeveralPoliciesCountsByTheRegisteredOne(t *testing.T) {
	for _, names := range [][]string{
		{"any_cert", "staff"}, {"account", "any_cert"}, {"account", "no_auth"},
	} {
		caller := func(id string, address byte) uint64 {
			c := Context{Session: server.NewSession(forwardedInterface, "", nil)}
			c.Session.ForwardedFor[0] = address
			c.Session.Recognise()
			c.Caller = &Identity{Names: names, Each: map[string]*Identity{
				"account":  {Policy: "account", ID: id},
				"staff":    {Policy: "staff", ID: id},
				"any_cert": {Policy: "any_cert", ID: fmt.Sprint(address)},
				"no_auth":  {Policy: "no_auth"},
			}}
			return uint64(c.budgetCaller())
		}
		fixture.Equal(t, caller("a", 1) == caller("a", 2), true, names, "at two addresses")
		fixture.Equal(t, caller("a", 1) == caller("b", 1), false, names, "behind one proxy")
	}
}
