package custom

import (
	"strings"
	"testing"

	"concordat/node/app"
	"concordat/node/app/apptest"
	"concordat/tests/fixture"
)

const overreachingBundle = `{"metadata": {"endpoints": {
	"/schedule": {"post": {"js_module": "a.js", "js_function": "f", "mode": "readwrite",
		"authn_policies": ["user_cert"], "forwarding_required": "always"}},
	"/emit": {"post": {"js_module": "b.js", "js_function": "f", "mode": "readwrite",
		"authn_policies": ["user_cert"], "forwarding_required": "always"}},
	"/now": {"get": {"js_module": "c.js", "js_function": "f", "mode": "readonly",
		"authn_policies": ["user_cert"], "forwarding_required": "never"}},
	"/events": {"get": {"js_module": "c.js", "js_function": "f", "mode": "readonly",
		"authn_policies": ["user_cert"], "forwarding_required": "never", "serve_events": true}}}},
	"modules": [
	{"name": "a.js", "module": "export const f = () => concordat.schedule(0, '/pay') ?? {}"},
	{"name": "b.js", "module": "export const f = r => concordat.events.emit(r.caller.id, 1) ?? {}"},
	{"name": "c.js", "module": "export const f = () => ({body: [concordat.now()]})"}]}`

// Jobs and events would lead a script around the program's policies and Options.Restrict.
func TestInstalledScriptsHaveNoJobsOrEvents(t *testing.T) {
	s := apptest.New(t, func(a *app.App) error {
		r, err := New(a, Options{})
		a.Handle("PUT", "/install", func(c *app.Ctx) error { return r.Install(c, c.Body()) },
			app.Auth(app.UserCert))
		a.Handle("POST", "/pay", func(*app.Ctx) error { return nil }, app.Auth(app.Scheduler))
		return err
	})
	alice := s.User("alice", nil)
	fixture.Equal(t, string(alice.Call("PUT", "/app/install", overreachingBundle).Body), "")
	fixture.DeepEqual(t, map[string]int{
		"now":      alice.Call("GET", "/app/now", "").Status,
		"schedule": alice.Call("POST", "/app/schedule", "").Status,
		"emit":     alice.Call("POST", "/app/emit", "").Status,
		"events":   alice.Call("GET", "/app/events", "").Status,
	}, map[string]int{"now": 200, "schedule": 500, "emit": 500, "events": 500})
	fixture.Equal(t, len(s.AdvanceTime(0))+len(alice.Events()), 0)
}

// The routes are made once, for the first that needs them. That may be the planner of jobs.
func TestNoInstalledScriptHidesAnEndpointOfTheProgram(t *testing.T) {
	s := apptest.New(t, func(a *app.App) error {
		r, err := New(a, Options{})
		a.Handle("PUT", "/install", func(c *app.Ctx) error { return r.Install(c, c.Body()) },
			app.Auth(app.UserCert))
		a.Handle("GET", "/own", func(c *app.Ctx) error { return c.JSON(1) }, app.Auth(app.UserCert))
		return err
	})
	alice := s.User("alice", nil)
	alice.Call("PUT", "/app/install", strings.Replace(overreachingBundle, "/now", "/{any}", 1))
	s.AdvanceTime(0)
	fixture.Equal(t, alice.Call("GET", "/app/other", "").Status, 200)
	fixture.Equal(t, string(alice.Call("GET", "/app/own", "").Body), "1")
}
