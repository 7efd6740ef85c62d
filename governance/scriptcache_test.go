package governance_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// keyReadingRunner is a runner whose scripts read one row of a table, or all of it.
type keyReadingRunner struct {
	key  []byte
	runs []time.Duration // the time limit of each run
}

func (r *keyReadingRunner) Run(_ context.Context, _ api.Script, _ []any, h *api.Host,
	l api.Limits) (api.Value, error) {
	r.runs = append(r.runs, l.TotalTime)
	if h.OnTableAccess != nil {
		h.OnTableAccess("get", "t", r.key)
	}
	return api.Value{Truthy: true}, nil
}

// cacheFixture is a table that changes between the runs of a request.
type cacheFixture struct {
	*testing.T
	store *kv.Store
	seqno ledger.Seqno
}

func newCacheFixture(t *testing.T) *cacheFixture {
	s := &cacheFixture{T: t, store: kv.NewMemory()}
	t.Cleanup(func() { _ = s.store.Close() })
	s.write("a")
	return s
}

func (s *cacheFixture) write(key string) {
	tx := s.store.Begin()
	defer tx.Release()
	tx.Map("t").Put([]byte(key), nil)
	s.seqno++
	s.store.Apply(ledger.TxID{View: 2, Seqno: s.seqno}, tx.WriteSet())
}

// run is one run of a request, with one script. It reports whether the request would conflict with
// a change of the row.
func (s *cacheFixture) run(scripts *governance.ScriptCache, script api.Script, arg string,
	access api.Access,
	row string) (depends bool) {
	s.Helper()
	tx := s.store.Begin()
	defer tx.Release()
	if v, err := scripts.Run(s.Context(), script, []any{arg}, &api.Host{Tx: tx, Access: access},
		api.Limits{Time: time.Second}); err != nil || !v.Truthy {
		s.Errorf("%+v, %v", v, err)
	}
	if row != "" {
		s.write(row)
	}
	return s.store.Conflicts(tx)
}

// A script runs again only if its result could be different.
func TestScriptCacheReusesValidResults(t *testing.T) {
	script := api.Script{Name: "s", Source: "1", Export: "resolve"}
	other := api.Script{Name: "s", Source: "2", Export: "resolve"}
	for name, c := range map[string]struct {
		key     string // "" is the whole table
		written string
		next    api.Script
		arg     string
		access  api.Access
		runs    int
	}{
		"nothing changed":        {"a", "", script, "x", api.GovRO, 1},
		"another row":            {"a", "b", script, "x", api.GovRO, 1},
		"its row":                {"a", "a", script, "x", api.GovRO, 2},
		"a row of its table":     {"", "b", script, "x", api.GovRO, 2},
		"no row, and then one":   {"none", "none", script, "x", api.GovRO, 2},
		"another text":           {"a", "", other, "x", api.GovRO, 2},
		"another argument":       {"a", "", script, "y", api.GovRO, 2},
		"a script that writes":   {"a", "", script, "x", api.GovRW, 2},
		"a key too long to keep": {strings.Repeat("a", 1<<20), "", script, "x", api.GovRO, 2},
		"still no row":           {"none", "b", script, "x", api.GovRO, 1},
		"all of a quiet table":   {"", "", script, "x", api.GovRO, 1},
	} {
		s, r := newCacheFixture(t), &keyReadingRunner{}
		if c.key != "" {
			r.key = []byte(c.key)
		}
		scripts := governance.NewScriptCache(r)
		s.run(scripts, script, "x", c.access, c.written)
		depends := s.run(scripts, c.next, c.arg, c.access, max(c.key, "a"))
		fixture.Equal(t, len(r.runs), c.runs, name, "runs")
		if c.runs == 1 && !depends {
			t.Errorf("%s: a request does not depend on what was read for an answer it was given from memory", name)
		}
	}
}

// The time limits of a ballot whose results never stay valid.
func TestScriptCacheShortensBallotTimeout(t *testing.T) {
	s, r := newCacheFixture(t), &keyReadingRunner{key: []byte("a")}
	scripts := governance.NewScriptCache(r)
	for range 12 {
		s.run(scripts, api.Script{Export: "vote"}, "", api.GovRO, "a")
	}
	const ms = time.Millisecond
	want := append([]time.Duration{
		0, 250 * ms, 62500 * time.Microsecond, 15625 * time.Microsecond, 4 * ms, 4 * ms,
	}, slices.Repeat([]time.Duration{4 * ms}, 6)...)
	fixture.SlicesEqual(t, r.runs, want)
	tx := s.store.Begin()
	defer tx.Release()
	if _, err := scripts.Run(t.Context(), api.Script{Export: "vote"}, []any{""},
		&api.Host{Tx: tx, Access: api.GovRO}, api.Limits{}); err == nil || len(r.runs) != 12 {
		t.Errorf("after 12 runs: %v, %d runs", err, len(r.runs))
	}
}

// countingRunner is a runner whose scripts read the clock and a row, and run out of steps.
type countingRunner struct{ runs int64 }

func (c *countingRunner) Run(_ context.Context, _ api.Script, _ []any, h *api.Host,
	_ api.Limits) (api.Value, error) {
	c.runs++
	h.OnTableAccess("get", "t", []byte("a"))
	h.Record.Inputs.Time, h.Record.Usage.OutOfSteps = new(c.runs), true
	return api.Value{}, &api.ScriptError{TimedOut: true}
}

// A cached result comes with the inputs that gave it. The end of the steps is cached only as long
// as the rows are the same, since a replay will count the steps on the new ones.
func TestCachedResultsRetainInputs(t *testing.T) {
	s, scripts := newCacheFixture(t), governance.NewScriptCache(&countingRunner{})
	for _, c := range []struct {
		written string
		time    int64
	}{{"b", 1}, {"b", 1}, {"a", 2}} {
		s.write(c.written)
		tx := s.store.Begin()
		h := &api.Host{Tx: tx, Access: api.GovRO, Record: &api.Record{}}
		_, err := scripts.Run(t.Context(), api.Script{Export: "vote"}, nil, h, api.Limits{})
		tx.Release()
		if err == nil || *h.Record.Inputs.Time != c.time || h.Record.Usage.Aborted {
			t.Errorf("%+v: %v, %+v", c, err, h.Record)
		}
	}
}
