//go:build integration

package api_test

import (
	"errors"
	"testing"
	"time"

	"concordat/js-apps/api"
	"concordat/tests/fixture"
)

// tooLong is far more processor time than a call may take.
const tooLong = 20 * time.Second

// TestGreedyScripts: they end in time, within their memory and without a fault, wherever in a
// module they run. The next script is not affected.
func TestGreedyScripts(t *testing.T) {
	scripts := api.NewScriptsWithin(tightLimits)
	run := runner(t, scripts)
	for name, body := range greedyScripts {
		for place, source := range map[string]string{
			"inside":  "export function f() { " + body + " }",
			"loading": body + "; export function f() { return true }",
			"catching": "export function f() { for (;;) try { (() => { " + body +
				" })() } catch {} }",
			"thrown":   "export function f() { throw { toString() { " + body + " } } }",
			"promised": "export async function f() { await 0; " + body + " }",
		} {
			start := fixture.CPU()
			v, err := run(tightLimits, source, "{}", "me")
			var s *api.ScriptError
			switch {
			case fixture.CPU()-start > tooLong:
				t.Errorf("%s, %s: took %v", name, place, fixture.CPU()-start)
			case err == nil && place != "loading" && place != "promised":
				t.Errorf("%s, %s: returned %q", name, place, v.Text)
			case err != nil && !errors.As(err, &s):
				t.Errorf("%s, %s: %v", name, place, err)
			case err != nil && s.Host:
				t.Errorf("%s, %s: %v", name, place, s.Reason)
			case place == "catching" && !s.TimedOut && s.Reason != "InternalError: out of memory":
				// Only these two can end a script that catches everything.
				t.Errorf("%s, %s: %v", name, place, s.Reason)
			}
			if v, err := run(tightMemory, "export function f(p, id) { return p + id }", "{}",
				"me"); err != nil ||
				v.Text != "{}me" {
				t.Fatalf("after %s, %s: %q, %v", name, place, v.Text, err)
			}
		}
	}
	if n := scripts.IdleScripts(); n > 8 {
		t.Errorf("%d interpreters are kept", n)
	}
}
