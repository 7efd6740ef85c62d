package testrun

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"concordat/node/tools/develop/appfolder"
	"concordat/tests/fixture"
)

const (
	auction = "testdata/auction"
	header  = `import { assert, test } from "concordat:test";` + "\n"
)

// load gives each of the app's tests more time than Load does. Under the race detector they take
// many times as long, and on a slow machine a sample's test then needs over a minute.
func load(t *testing.T, dir string) (*Suite, error) {
	s, err := Load(t.Context(), dir, fixture.Must(new(appfolder.Reader).Read(t.Context(), dir))(t))
	if err != nil {
		return nil, err
	}
	s.Timeout = 10 * time.Minute
	return s, nil
}

// loadSource gives the auction another test file.
func loadSource(t *testing.T, source string) (*Suite, error) {
	dir := filepath.Join(t.TempDir(), "app")
	fixture.Check(t, os.CopyFS(dir, os.DirFS(auction)))
	fixture.Write(t, filepath.Join(dir, "test/auction.test.js"), []byte(header+source))
	fixture.Write(t, filepath.Join(dir, "../outside.js"), "")
	fixture.Check(t, os.Symlink("../outside.js", filepath.Join(dir, "link.js")))
	return load(t, dir)
}

func runAll(t *testing.T, s *Suite) (results []Result) {
	collect := func(r Result) { results = append(results, r) }
	fixture.Check(t, s.Run(t.Context(), regexp.MustCompile(""), collect))
	return results
}

func TestTestsControlCallersAndTime(t *testing.T) {
	results := runAll(t, fixture.Must(load(t, auction))(t))
	for _, r := range results {
		fixture.Equal(t, r.Passed, true, r)
	}
	fixture.Equal(t, len(results), 5)
}

func TestFailuresNameTheirLines(t *testing.T) {
	cases := [][2]string{
		{`assert.equal(s.user("a").call("POST", "/app/bids").status, 200)`, "got 500, want 200"},
		{`await 0; assert.ok(0, "why")`, "AssertionError: why: got 0"},
		{`assert.equal(1, "1")`, `got 1, want "1"`},
		{`assert.equal({}, {})`, "compare them with deepEqual"},
		{`assert.notEqual(1, 1)`, "want another value"},
		{`assert.deepEqual({a: [1]}, {a: [2]})`, `want {"a": [2]}`},
		{`assert.deepEqual(ccf.strToBuf("a"), ccf.strToBuf("b"))`, "ArrayBuffer(98)"},
		{`assert.deepEqual(new Set([new Date(1)]), new Set([new Date(2)]))`, "00.002Z"},
		{`assert.deepEqual(Promise.resolve(1), Promise.resolve(2))`, "Promise(#2)"},
		{`assert.match(undefined, /n/)`, "want a match"},
		{`assert.throws(() => {})`, "nothing was thrown"},
		{`assert.throws(() => null.a, /Range/)`, "want a match"},
		{`test("inner", () => {})`, "at the top level"},
		{`s.anonymous.call("PUT", "/app/bids", {amount: 1})`, "not amount"},
		{`s.anonymous.call("PUT", "/app/bids", {signed: true})`, "has no key"},
		{`s.anonymous.call("/app/bids")`, "must begin with /app"},
		{`assert.alike(() => {}, () => {})`, "alike needs {observer}"},
		{`assert.alike(() => {}, () => {}, {observer: "host"})`, "has sent no request"},
		{`assert.alike(async () => {}, () => {}, {observer: "host"})`, "cannot be async"},
		{`const f = () => s.user("a").call("GET", "/app/x"); assert.alike(f, f, {observer: {caller: "b"}})`, `no caller "b"`},
		{`const f = () => s.user("a").call("GET", "/app/x"); assert.alike(f, f, {observer: "host"})`, "no route for request 1, GET /app/x"},
		{`const f = () => s.anonymous.call("POST", "/app/bids"); assert.alike(f, f, {observer: "host"})`, "got a 401"},
		{`const f = () => s.user("a").call("POST", "/app/bids"); assert.alike(f, f, {observer: "ledger"})`, "has returned in either"},
		{`const f = () => s.expectNoHandler() || s.anonymous.call("GET", "/app/x"); assert.alike(f, f, {observer: "host"}); assert.ok(0, "passed")`, "passed"},
		{`const a = s.user("a"), f = () => a.events(); assert.alike(f, f, {observer: "ledger"})`, "of another service"},
		{`s.user(7)`, "wrong type"},
		{`s.advanceTime()`, "is no time"},
		{`s.setTime(8e15)`, "1970 to 2199"},
		{`s.table("public:ccf.internal.tree").set("a", "b")`, "may write the tables of the app"},
		{`ccf.kv.bids.clear()`, "use service.table"},
	}
	var source strings.Builder
	for _, c := range cases {
		fmt.Fprintf(&source, "test('', async (s) => { %s; });\n", c[0])
	}
	results := runAll(t, fixture.Must(loadSource(t, source.String()))(t))
	for n, c := range cases {
		reason, stack, _ := strings.Cut(results[n].Failure, "\n")
		first, _, _ := strings.Cut(stack, "\n")
		if results[n].Passed || !strings.Contains(reason, c[1]) ||
			!strings.Contains(first, fmt.Sprintf("app/test/auction.test.js:%d:", n+2)) {
			t.Errorf("%s: %+v", c[0], results[n])
		}
	}
	fixture.Contains(t, strings.Join(results[0].Output, "\n"), "app/src/auction.js:5:")
}

func TestNoBrokenFilePasses(t *testing.T) {
	for source, want := range map[string]string{
		``:                                      "has no test",
		`let a = ;`:                             "app/test/auction.test.js:2:",
		`import "node:test"`:                    `import "concordat:test"`,
		`import "../link.js"`:                   "no file in the app's folder",
		`import "../../outside.js"`:             "no file in the app's folder",
		`import {it} from "concordat:test"`:     "'it'",
		`test("", () => {}); null.a`:            "TypeError",
		`test("", () => new Promise(() => {}))`: "never be settled",
		`test("", () => { for (;;); })`:         "longer than 100ms",
	} {
		s, err := loadSource(t, source)
		if err != nil {
			fixture.Contains(t, err.Error(), want)
			continue
		}
		if strings.HasPrefix(want, "longer") {
			s.Timeout = 100 * time.Millisecond
		}
		r := runAll(t, s)[0]
		fixture.Equal(t, !r.Passed && strings.Contains(r.Failure, want), true, source, r)
	}
}

func TestJobsOutliveUpdates(t *testing.T) {
	results := runAll(t, fixture.Must(load(t, "testdata/cutoff"))(t))
	fixture.Equal(t, len(results), 4)
	for _, r := range results {
		fixture.Equal(t, r.Passed, true, r)
	}
}

func TestATestShowsTheOptionsThatTheAppPassesInVain(t *testing.T) {
	dir := t.TempDir()
	fixture.Check(t, os.CopyFS(dir, os.DirFS("testdata/cutoff")))
	fixture.Write(t, filepath.Join(dir, "test/jobs.test.js"), header+
		`test("", (s) => s.anonymous.call("POST", "/app/eval", {body: "1e6.toLocaleString('de')"}))`)
	fixture.SlicesEqual(t, runAll(t, fixture.Must(load(t, dir))(t))[0].Output,
		[]string{"warning: the engine ignores the locale and options of Number's toLocaleString"})
}
