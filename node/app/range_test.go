package app

import (
	"fmt"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestRange(t *testing.T) {
	numbers := NewMap("numbers", String, Uint8)
	var handler func(c *Ctx) (any, error)
	w := newTestServer(t, func(a *App) error {
		a.Handle("POST", "/run", func(c *Ctx) error {
			v, err := handler(c)
			if err != nil {
				return c.Text(400, err.Error())
			}
			return c.Text(200, fmt.Sprint(v))
		}, open)
		return nil
	})
	run := func(f func(c *Ctx) (any, error)) string {
		handler = f
		_, body := w.call("POST", "/run", "")
		return body
	}
	for i, key := range []string{"", "a/1", "a/2", "a/3", "b"} {
		run(func(c *Ctx) (any, error) { return nil, numbers.Put(c, key, uint8(i)) })
	}
	for want, r := range map[string]Range[string]{
		"[{ 0} {a/1 1} {a/3 3} {a/4 9} {b 4}]": {},
		"[{a/1 1} {a/3 3}]":                    {After: new(""), Limit: 2},
		"[{a/3 3} {a/4 9}]":                    {Prefix: []byte("a/"), After: new("a/1")},
		"[{a/4 9} {a/3 3} {a/1 1}]":            {Prefix: []byte("a/"), Reverse: true},
		"[]":                                   {After: new(""), Reverse: true},
		`map "numbers": the limit of a range is -1, want 0 or more`: {Limit: -1},
	} {
		fixture.Equal(t, run(func(c *Ctx) (any, error) {
			fixture.Check(t, numbers.Delete(c, "a/2"))
			fixture.Check(t, numbers.Put(c, "a/4", 9))
			return numbers.Range(c, r)
		}), want)
	}
	for name, want := range map[string]string{
		"numbers": "a value is not of its type", "ccf.gov.secret": "not for applications",
	} {
		got := run(func(c *Ctx) (any, error) {
			return NewMap(name, String, Uint64).Range(c, Range[string]{})
		})
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s", name, got)
		}
	}
}
