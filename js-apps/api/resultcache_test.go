package api_test

import (
	"errors"
	"testing"

	"concordat/js-apps/api"
	"concordat/ledger"
)

// The result of a script with an ArgsDigest is reused as long as all that the script can see is
// unchanged. A script that runs again has no time here, and fails.
func TestScriptResultIsCached(t *testing.T) {
	scripts := api.NewTestScripts(t)
	tx := api.EmptyTx(t)
	about := func(text string) *ledger.Digest { return &ledger.Digest{text[0]} }
	ballot := func(does string) api.Script {
		return api.Script{
			Name: "b", Export: "vote", ArgsDigest: about("a"),
			Source: "export function vote(p) { for (let i = 0; i < 1e5; i++); " + does + " }",
		}
	}
	const yes = "return p === 'x'"
	with := func(change func(s *api.Script)) api.Script {
		s := ballot(yes)
		change(&s)
		return s
	}

	for name, c := range map[string]struct {
		first, second api.Script
		heap          uint64 // the second run has so much more
		again         bool
	}{
		"the same":          {ballot(yes), ballot(yes), 0, false},
		"only its own Date": {ballot("return new Date(5) > 4"), ballot("return new Date(5) > 4"), 0, false},
		"another text":      {ballot(yes), ballot(yes + ";"), 0, true},
		"another name":      {ballot(yes), with(func(s *api.Script) { s.Name = "c" }), 0, true},
		"another case":      {ballot(yes), with(func(s *api.Script) { s.ArgsDigest = about("b") }), 0, true},
		"no case": {
			ballot(yes), with(func(s *api.Script) { s.ArgsDigest = nil }), 0, true,
		},
		"another limit":     {ballot(yes), ballot(yes), 1, true},
		"a table":           {ballot("return !ccf.kv['public:ccf.gov.t'].has(ccf.strToBuf(p))"), ballot("return !ccf.kv['public:ccf.gov.t'].has(ccf.strToBuf(p))"), 0, true},
		"the time":          {ballot("return Date.now() > 1"), ballot("return Date.now() > 1"), 0, true},
		"chance":            {ballot("return Math.random() < 2"), ballot("return Math.random() < 2"), 0, true},
		"a line in the log": {ballot("console.log(p); return true"), ballot("console.log(p); return true"), 0, true},
	} {
		h := &api.Host{Tx: tx, Access: api.GovRO}
		if v, err := scripts.Run(t.Context(), c.first, []any{"x"}, h,
			api.DefaultLimits); err != nil || !v.Truthy {
			t.Errorf("%s: %+v, %v", name, v, err)
			continue
		}
		limits := api.DefaultLimits
		limits.HeapBytes += c.heap
		limits.TotalTime = 1
		v, err := scripts.Run(t.Context(), c.second, []any{"x"}, h, limits)
		var failed *api.ScriptError
		if again := errors.As(err, &failed) && failed.TimedOut; again != c.again ||
			!again && !v.Truthy {
			t.Errorf("%s: asked again: %v, %+v, %v", name, again, v, err)
		}
	}
}

// TestCacheableScriptsStartAfresh: they share an interpreter, but each starts from a pristine
// state.
func TestCacheableScriptsStartAfresh(t *testing.T) {
	scripts := api.NewTestScripts(t)
	tx := api.EmptyTx(t)
	const look = "[typeof left, typeof Array.prototype.left, typeof ccf.left].join()"
	for k, source := range []string{
		"export const vote = () => " + look,
		"globalThis.left = Array.prototype.left = ccf.left = 'secret'; export const vote = () => 'done'",
		"export const vote = () => " + look,
		"ccf.left = 1; throw new Error()",
		"export const vote = () => " + look,
		"export const vote = () => { ccf.left = 1; for (;;); }",
		"export const vote = () => " + look,
		"not a module",
		"export const vote = () => " + look,
	} {
		limits := api.DefaultLimits
		limits.TotalTime = limits.Time / 10
		s := api.Script{Name: "b", Source: source, Export: "vote", ArgsDigest: &ledger.Digest{
			byte(k),
		}}
		v, err := scripts.Run(t.Context(), s, nil, &api.Host{Tx: tx, Access: api.GovRO}, limits)
		if k%2 == 0 && (err != nil || v.Text != "undefined,undefined,undefined") {
			t.Errorf("after script %d: %q, %v", k-1, v.Text, err)
		}
	}
}
