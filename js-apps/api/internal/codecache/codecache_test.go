package codecache

import (
	"bytes"
	"fmt"
	"testing"

	_ "concordat/tests/fixture/watchdog"
)

func TestCodeOfAnotherSourceOrNameIsNotFound(t *testing.T) {
	c := New(100)
	c.Put("/m.js", []byte("a"), []byte("code"))
	if code, ok := c.Get("/m.js", []byte("a")); !ok || string(code) != "code" {
		t.Errorf("%q %v", code, ok)
	}
	for _, other := range [][2]string{
		{"/m.js", "b"}, {"/n.js", "a"}, {"/m.jsa", ""}, {"/m", ".jsa"},
	} {
		if _, ok := c.Get(other[0], []byte(other[1])); ok {
			t.Errorf("%q was found", other)
		}
	}
}

func TestEvictsLeastRecentlyUsed(t *testing.T) {
	c := New(30)
	put := func(n int) { c.Put("/m.js", fmt.Append(nil, n), bytes.Repeat([]byte{1}, 10)) }
	has := func(n int) bool { _, ok := c.Get("/m.js", fmt.Append(nil, n)); return ok }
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
	c.Put("/large.js", nil, make([]byte, 31))
	if !has(0) || !has(2) || !has(3) || c.mu.bytes != 30 || c.mu.recent.Len() != 3 {
		t.Errorf("%d bytes, %d entries after what is too large for any",
			c.mu.bytes, c.mu.recent.Len())
	}
}
