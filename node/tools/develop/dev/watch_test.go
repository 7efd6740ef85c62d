package dev_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/bundle"
	"concordat/node/tools/develop/dev"
	"concordat/tests/fixture"
)

func app(files ...string) *bundle.Bundle {
	b := &bundle.Bundle{Metadata: []byte("{}")}
	for _, f := range files {
		name, text, _ := strings.Cut(f, "=")
		b.Modules = append(b.Modules, bundle.Module{Name: name, Module: text})
	}
	return b
}

type fakeFolder struct {
	b   *bundle.Bundle
	err error
	// built counts how often it was read.
	built int
}

func (f *fakeFolder) build() (*bundle.Bundle, error) {
	f.built++
	return f.b, f.err
}

func (f *fakeFolder) stamp() string {
	if f.err != nil {
		return f.err.Error()
	}
	return f.b.Hash()
}

// pollUntilStep polls until there is something to do, at most ten times.
func pollUntilStep(t *testing.T, w *dev.Watcher) (s dev.Step, polls int) {
	t.Helper()
	for polls = 1; polls <= 10; polls++ {
		if s, ok := w.Poll(); ok {
			return s, polls
		}
	}
	return s, 0
}

func TestWatcher(t *testing.T) {
	first := app("a.js=1")
	f := &fakeFolder{b: first}
	w := dev.NewWatcher(f.stamp, f.build, first)
	if s, looks := pollUntilStep(t, w); looks != 0 || f.built != 1 {
		t.Fatalf("nothing changed: %+v, read %d times", s, f.built)
	}

	f.b = app("a.js=2", "b.js=1")
	s, looks := pollUntilStep(t, w)
	if looks != 2 || s.Bundle != f.b || !slices.Equal(s.Changes, []string{"a.js", "new b.js"}) {
		t.Fatalf("a change: %+v after %d looks", s, looks)
	}
	w.SetDeployed(f.b)
	if s, looks := pollUntilStep(t, w); looks != 0 {
		t.Fatalf("it is deployed: %+v", s)
	}

	// A compiler empties its folder and fills it again within a second.
	good := f.b
	f.err = errors.New("no app.json here")
	w.Poll()
	w.Poll()
	w.Poll()
	f.err, f.b = nil, app("a.js=3", "b.js=1")
	if s, looks := pollUntilStep(t, w); looks != 2 || !slices.Equal(s.Changes, []string{"a.js"}) {
		t.Fatalf("after a gap: %+v after %d looks", s, looks)
	}
	// A refused bundle is not proposed again until it changes.
	if s, looks := pollUntilStep(t, w); looks != 0 {
		t.Fatalf("a refused app: %+v", s)
	}
	f.b = good
	if s, looks := pollUntilStep(t, w); looks != 2 || s.Bundle != nil || s.Err != nil {
		t.Fatalf("back to what is deployed: %+v after %d looks", s, looks)
	}

	// A lasting error is reported once.
	f.err = errors.New("app.json: line 3")
	if s, looks := pollUntilStep(t, w); looks != 5 || s.Err == nil || s.Bundle != nil {
		t.Fatalf("a broken folder: %+v after %d looks", s, looks)
	}
	if s, looks := pollUntilStep(t, w); looks != 0 {
		t.Fatalf("told again: %+v", s)
	}
}

// While every poll sees another state, nothing is proposed.
func TestHalfWrittenFiles(t *testing.T) {
	first := app("a.js=")
	f := &fakeFolder{b: first}
	w := dev.NewWatcher(f.stamp, f.build, first)
	for n := range 50 {
		f.b = app("a.js=" + strings.Repeat("x", n+1))
		if s, ok := w.Poll(); ok {
			t.Fatalf("after %d bytes: %+v", n+1, s)
		}
	}
	if s, looks := pollUntilStep(t, w); looks != 1 || s.Bundle != f.b {
		t.Errorf("%+v after %d looks", s, looks)
	}
}

func TestChanges(t *testing.T) {
	old := app("a.js=1", "c.js=1", "d.js=1")
	now := app("b.js=1", "c.js=2", "d.js=1", "e.js=1")
	now.Metadata = []byte("{ }")
	want := []string{"app.json", "removed a.js", "new b.js", "c.js", "new e.js"}
	fixture.DeepEqual(t, dev.Changes(old, now), want)
	fixture.Equal(t, dev.Summary(append(want, "f.js")),
		"app.json, removed a.js, new b.js, c.js, new e.js, …")
	fixture.Equal(t, dev.Summary(want[:2]), "app.json, removed a.js")
}

// TestStamp: it changes with every deployed file, and with no other.
func TestStamp(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) { fixture.Tree(t, dir, map[string]string{name: text}) }
	last := dev.Stamp(dir)
	differs := func(what string, want bool) {
		t.Helper()
		now := dev.Stamp(dir)
		fixture.Equal(t, now != last, want, what)
		last = now
	}
	differs("nothing", false)
	write("app.json", "{}")
	differs("app.json", true)
	write("src/deep/a.js", "1")
	differs("a module", true)
	write("src/deep/a.js", "12")
	differs("a longer module", true)
	fixture.Check(t, os.Chtimes(filepath.Join(dir, "src", "deep", "a.js"),
		time.Time{}, time.Unix(1, 0)))
	differs("a module of the same length", true)
	write("node_modules/x/index.js", "1")
	write("README.md", "1")
	differs("what is not deployed", false)
	write("dist/app.json", "{}")
	differs("dist", true)
	fixture.Check(t, os.RemoveAll(filepath.Join(dir, "src")))
	differs("a folder that is gone", true)
}
