package api

import (
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// A key has several interpreters. While requests use all of them, another request with that key
// gets a pristine one. Afterwards a kept one is used again.
func TestBusyReuseKeyDoesNotBlock(t *testing.T) {
	a, o := NewApps(), DefaultOptions()
	a.maxPerReuseKey = 2
	defer a.Close()
	claim := func(key string, access Access) (*generation, *reusedEntry) {
		a.mu.Lock()
		defer a.mu.Unlock()
		g := a.ensureGeneration("v1", DefaultLimits)
		e, failure := g.claimReused(key, o, &Host{Access: access})
		if failure != nil {
			t.Fatalf("%s: %s", key, failure.HTTPMessage)
		}
		return g, e
	}
	g, first := claim("k", AppRW)
	if first == nil {
		t.Fatal("a free key is not claimed")
	}
	l, _, err := a.acquireReused(g, first, Endpoint{Module: "/m.js"}, nil,
		&callState{ctx: t.Context(), host: &Host{}})
	fixture.Check(t, err)
	if _, e := claim("k", AppRW); e == nil || e == first {
		t.Error("a key has only one interpreter")
	}
	if _, e := claim("k", AppRW); e != nil {
		t.Error("a key has more interpreters than it may")
	}
	if _, e := claim("k", AppRO); e == nil || e == first {
		t.Error("readonly endpoints share the interpreter of readwrite ones")
	}
	a.release(l, o)
	if _, e := claim("k", AppRW); e != first {
		t.Error("the kept interpreter is not found again")
	}
}

// requestCounterApp counts, in the interpreter, the requests that its module has served.
var requestCounterApp = Sources{"/m.js": `let n = 0; export function f() { n++; Array.prototype.mark = n; console.log(n); return { body: n } }`}

// A request that finds the interpreter of its key busy runs in a pristine one. That one is reset
// and pooled, like those of endpoints without a key. So it is not loaded again for each such
// request, and no change of one request reaches the next.
func TestPristineBesideABusyKey(t *testing.T) {
	a := NewApps()
	a.maxPerReuseKey = 1
	defer a.Close()
	store := kv.NewMemory()
	e := Endpoint{Module: "/m.js", Function: "f", ReuseKey: new("k")}
	call := func(log func(slog.Level, string, string)) string {
		tx := store.Begin()
		defer tx.Release()
		out, err := a.Call(t.Context(), e, requestCounterApp, DefaultOptions(), &Request{},
			&Host{Tx: tx, Log: log})
		if err != nil || out.Error != nil {
			t.Fatal(err, out)
		}
		return string(out.Body)
	}
	var inner []string
	for k := range 3 {
		during := func(_ slog.Level, tag, _ string) {
			if tag == "app" { // the outer request is in its handler
				inner = append(inner, call(nil))
			}
		}
		fixture.Equal(t, call(during), itoa(k+1), "request", k, "of the kept interpreter answers")
		fixture.Equal(t, a.Idle(), 1, "pristine interpreters at rest")
	}
	fixture.Equal(t, strings.Join(inner, " "), "1 1 1", "pristine interpreters answer")
}

// slowSource is an application of one module. The test decides when its source can be read.
type slowSource struct {
	asked atomic.Int32
	come  chan struct{}
	text  string
}

func (*slowSource) Version() string { return "" }

func (s *slowSource) Module(string) ([]byte, bool) {
	s.asked.Add(1)
	<-s.come
	return []byte(s.text), true
}

// TestPreparedInterpreters: a request that arrives while its module is being prepared does not load
// it as well. A kept interpreter is made from a prepared one. Afterwards neither sees the other's
// changes of globals.
func TestPreparedInterpreters(t *testing.T) {
	a := NewTestApps(t)
	store := kv.NewMemory()
	s := &slowSource{come: make(chan struct{}), text: `let n = 0;
		export function f() { n++; Object.prototype.mark = (Object.prototype.mark ?? 0) + 1; return { body: [n, ({}).mark] } }`}
	call := func(key *string) string {
		tx := store.Begin()
		defer tx.Release()
		out, err := a.Call(t.Context(), Endpoint{Module: "/m.js", Function: "f", ReuseKey: key}, s,
			DefaultOptions(), &Request{}, &Host{Tx: tx})
		if err != nil || out.Error != nil {
			t.Error(err, out)
			return ""
		}
		return string(out.Body)
	}
	var running sync.WaitGroup
	running.Go(func() {
		tx := store.Begin()
		defer tx.Release()
		fixture.NoError(t, a.Prepare(t.Context(), "/m.js", s, DefaultOptions(), &Host{Tx: tx}))
	})
	for s.asked.Load() == 0 {
		runtime.Gosched()
	}
	running.Go(func() {
		fixture.Equal(t, call(nil), "[1,1]", "the request that waited answers")
	})
	close(s.come)
	running.Wait()
	for _, want := range []string{"[1,1]", "[2,2]", "[3,3]"} {
		fixture.Equal(t, call(new("k")), want, "the kept interpreter answers")
		fixture.Equal(t, call(nil), "[1,1]", "a pristine interpreter answers")
	}
	fixture.Equal(t, s.asked.Load(), 1, "reads of the source")
}

// TestPreparingKeepsNothing that a request could see: writes of a top level are dropped, and one
// whose result depends on the time runs again for each request.
func TestPreparingKeepsNothing(t *testing.T) {
	a := NewTestApps(t)
	store := kv.NewMemory()
	s := &slowSource{come: make(chan struct{}), text: `const t = ccf.kv.t; const before = t.size; t.set(ccf.strToBuf("k"), ccf.strToBuf("v"));
		export function f() { return { body: [before, t.size] } }`}
	close(s.come)
	tx := store.Begin()
	defer tx.Release()
	for range 2 {
		if err := a.Prepare(t.Context(), "/m.js", s, DefaultOptions(), &Host{Tx: tx}); err != nil ||
			a.Idle() != 0 {
			t.Fatalf("%v; %d at rest", err, a.Idle())
		}
	}
	for range 2 {
		tx := store.Begin()
		out, err := a.Call(t.Context(), F, s,
			DefaultOptions(), &Request{}, &Host{Tx: tx})
		if err != nil || string(out.Body) != "[0,1]" {
			t.Errorf("%v, %+v", err, out)
		}
		tx.Release()
	}
}

type files struct {
	version string
	Sources
}

func (f files) Version() string { return f.version }

// Compiled modules are reused only under their own name and for their own source. Their imports are
// still needed.
func TestCompiledModulesOutliveAVersion(t *testing.T) {
	const main = `import { x } from "./x.js"; export function f() { return { body: x } }`
	a := NewTestApps(t)
	tx := EmptyTx(t)
	for k, v := range []struct{ version, x, want string }{
		{"1", `export const x = "one";`, "one"},
		{"2", `export const x = "two";`, "two"},
		{"3", ``, "Failed to compile module '/outlive.js': "},
		{"4", `export const x = "one";`, "one"},
		{"5", `export const y = "one";`, "Failed to "},
	} {
		app := files{v.version, map[string]string{"/outlive.js": main}}
		if v.x != "" {
			app.Sources["/x.js"] = v.x
		}
		out := fixture.Must(a.Call(t.Context(), Endpoint{Module: "/outlive.js", Function: "f"}, app,
			DefaultOptions(), &Request{}, &Host{Tx: tx}))(t)
		got := string(out.Body)
		if out.Error != nil {
			got = out.Error.HTTPMessage
		}
		if !strings.HasPrefix(got, v.want) {
			t.Errorf("version %d answers %s", k+1, got)
		}
	}
}
