package codecache

import (
	"bytes"
	"fmt"
	"testing"

	_ "concordat/tests/fixture/watchdog"
)

type sources = map[string][]byte

func get(c *Cache, app sources, name string) ([]byte, bool) {
	return c.NewReader(func(name string) ([]byte, bool) {
		source, ok := app[name]
		return source, ok
	}).Get(name)
}

func TestCodeOfAnotherSourceOrNameIsNotFound(t *testing.T) {
	c, app := New(100), sources{"/m.js": []byte("a")}
	c.Put(NewOrigin(app), "/m.js", []byte("code"))
	if code, ok := get(c, app, "/m.js"); !ok || string(code) != "code" {
		t.Errorf("%q %v", code, ok)
	}
	for _, other := range [][2]string{
		{"/m.js", "b"}, {"/n.js", "a"}, {"/m.jsa", ""}, {"/m", ".jsa"},
	} {
		if _, ok := get(c, sources{other[0]: []byte(other[1])}, other[0]); ok {
			t.Errorf("%q was found", other)
		}
	}
}

func TestCodeNeedsEverySourceOfItsOrigin(t *testing.T) {
	c, library := New(100), []byte("library")
	c.Put(NewOrigin(sources{"/l.js": library, "/m.js": []byte("hostile")}), "/l.js", []byte("forged"))
	honest := sources{"/l.js": library, "/m.js": []byte("honest")}
	for _, app := range []sources{honest, {"/l.js": library}} {
		if code, ok := get(c, app, "/l.js"); ok {
			t.Errorf("%q got %q", app, code)
		}
	}
	c.Put(NewOrigin(honest), "/l.js", []byte("code"))
	honest["/more.js"] = nil
	if code, _ := get(c, honest, "/l.js"); string(code) != "code" {
		t.Errorf("an application with all the sources got %q", code)
	}
}

func TestEvictsLeastRecentlyUsed(t *testing.T) {
	c := New(30)
	app := func(n int) sources { return sources{"/m.js": fmt.Append(nil, n)} }
	put := func(n int) { c.Put(NewOrigin(app(n)), "/m.js", bytes.Repeat([]byte{1}, 10)) }
	has := func(n int) bool { _, ok := get(c, app(n), "/m.js"); return ok }
	for n := range 3 {
		put(n)
		put(n) // counts once
	}
	if !has(0) {
		t.Fatal("three times ten bytes are thirty")
	}
	put(3)
	if !has(0) || has(1) || !has(2) || !has(3) {
		t.Errorf("0 %v, 1 %v, 2 %v, 3 %v", has(0), has(1), has(2), has(3))
	}
	c.Put(NewOrigin(app(4)), "/m.js", make([]byte, 31))
	if !has(0) || !has(2) || !has(3) || c.mu.bytes != 30 || c.mu.recent.Len() != 3 {
		t.Errorf("%d bytes, %d entries after what is too large for any",
			c.mu.bytes, c.mu.recent.Len())
	}
}
