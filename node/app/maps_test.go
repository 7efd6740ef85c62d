package app

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// encoded returns the encoding of a value, and checks that it decodes to the same value.
func encoded[T any](t *testing.T, c Codec[T], v T) string {
	t.Helper()
	b, err := c.Encode(v)
	if err != nil {
		return "error"
	}
	if back, err := c.Decode(b); err != nil || !reflect.DeepEqual(back, v) {
		t.Errorf("%v comes back as %v, %v", v, back, err)
	}
	return hex.EncodeToString(b)
}

// TestEncodings: the bytes equal those of the converters of @microsoft/ccf-app, which use DataView
// with little-endian numbers, UTF-8, and JSON.stringify.
func TestEncodings(t *testing.T) {
	type pair struct {
		B int    `json:"b"`
		A string `json:"a"`
	}
	for _, c := range []struct{ what, got, want string }{
		{"bool", encoded(t, Bool, true), "01"}, {"bool", encoded(t, Bool, false), "00"},
		{"uint8", encoded(t, Uint8, 200), "c8"}, {"int8", encoded(t, Int8, -2), "fe"},
		{"uint16", encoded(t, Uint16, 0x0102), "0201"}, {"int16", encoded(t, Int16, -2), "feff"},
		{"uint32", encoded(t, Uint32, 0x01020304), "04030201"}, {"int32", encoded(t, Int32, -2), "feffffff"},
		{"uint64", encoded(t, Uint64, 0x0102030405060708), "0807060504030201"}, {"int64", encoded(t, Int64, math.MinInt64), "0000000000000080"},
		{"float32", encoded(t, Float32, 1.5), "0000c03f"}, {"float64", encoded(t, Float64, -0.1), "9a9999999999b9bf"},
		{"string", encoded(t, String, "é\u2028"), "c3a9e280a8"}, {"bytes", encoded(t, Bytes, []byte{0, 255}), "00ff"},
		{"json", encoded(t, JSONOf[pair](), pair{1, "<é\u2028>"}), hex.EncodeToString([]byte("{\"b\":1,\"a\":\"<é\u2028>\"}"))},
		{"json of null", encoded(t, JSONOf[*int](), nil), hex.EncodeToString([]byte("null"))},
	} {
		fixture.Equal(t, c.got, c.want, c.what)
	}
	for _, b := range []string{"", "1234567", "123456789"} {
		if _, err := Uint64.Decode([]byte(b)); err == nil {
			t.Errorf("%q is a uint64", b)
		}
	}
	if _, err := Bool.Decode([]byte("10")); err == nil {
		t.Error("two bytes are a truth value")
	}
	if _, err := JSONOf[int]().Decode([]byte(`"x"`)); err == nil {
		t.Error("a text is a number")
	}
}

func TestMaps(t *testing.T) {
	numbers := NewMap("numbers", String, Uint64)
	steps := []func(c *Ctx) (any, error){
		func(c *Ctx) (any, error) { return nil, numbers.Put(c, "b", 2) },
		func(c *Ctx) (any, error) { return nil, numbers.Put(c, "a", 1) },
		func(c *Ctx) (any, error) {
			var list []string
			err := numbers.Each(c, func(k string, v uint64) bool {
				list = append(list, fmt.Sprint(k, v))
				return true
			})
			return list, err
		},
		func(c *Ctx) (any, error) {
			n := 0
			err := numbers.Each(c, func(string, uint64) bool { n++; return false })
			return n, err
		},
		func(c *Ctx) (any, error) {
			n, ok, err := numbers.Get(c, "b")
			return fmt.Sprint(n, ok), err
		},
		func(c *Ctx) (any, error) {
			n, ok, err := numbers.Get(c, "c")
			return fmt.Sprint(n, ok), err
		},
		func(c *Ctx) (any, error) {
			s, ok, err := numbers.PreviousWrite(c, "a")
			return fmt.Sprint(s, ok), err
		},
		func(c *Ctx) (any, error) {
			s, ok, err := numbers.PreviousWrite(c, "z")
			return fmt.Sprint(s, ok), err
		},
		func(c *Ctx) (any, error) { return nil, numbers.Delete(c, "a") },
		func(c *Ctx) (any, error) { return numbers.Size(c) },
		func(c *Ctx) (any, error) { return numbers.Has(c, "a") },
		func(c *Ctx) (any, error) { return nil, numbers.In("others").Put(c, "a", 1) },
		func(c *Ctx) (any, error) { return nil, numbers.Clear(c) },
		func(c *Ctx) (any, error) { return numbers.Size(c) },
		func(c *Ctx) (any, error) { return numbers.In("others").Size(c) },
	}
	want := []string{
		"<nil>", "<nil>", "[a1 b2]", "1", "2 true", "0 false", "2 true", "0 false",
		"<nil>", "1", "false", "<nil>", "<nil>", "0", "1",
	}
	step := 0
	w := newTestServer(t, func(a *App) error {
		a.Handle("POST", "/step", func(c *Ctx) error {
			v, err := steps[step](c)
			if err != nil {
				return err
			}
			return c.Text(200, fmt.Sprint(v))
		}, open)
		return nil
	})
	for step = range steps {
		if status, body := w.call("POST", "/step", ""); status != 200 || body != want[step] {
			t.Errorf("step %d: %d %s, want %s", step, status, body, want[step])
		}
	}
}

// Tables of the service, writes in read-only endpoints, and rows of other types.
func TestMapErrors(t *testing.T) {
	put := func(name string) Handler {
		return func(c *Ctx) error { return NewMap(name, String, String).Put(c, "k", "v") }
	}
	get := func(name string) Handler {
		return func(c *Ctx) error {
			_, _, err := NewMap(name, String, Uint64).Get(c, "k")
			return err
		}
	}
	w := newTestServer(t, func(a *App) error {
		a.Handle("POST", "/gov", put("public:ccf.gov.users.info"), open)
		a.Handle("POST", "/internal", put("ccf.internal.x"), open)
		a.Handle("POST", "/clear", func(c *Ctx) error {
			return NewMap("public:ccf.gov.users.info", String, String).Clear(c)
		}, open)
		a.Handle("POST", "/delete", func(c *Ctx) error {
			return NewMap("public:ccf.x", String, String).Delete(c, "k")
		}, open)
		a.Handle("GET", "/reserved", get("ccf.gov.secret"), open, ReadOnly())
		a.Handle("GET", "/users", get("public:ccf.gov.users.info"), open, ReadOnly())
		a.Handle("GET", "/readonly", put("mine"), open, ReadOnly())
		a.Handle("POST", "/fill", put("mine"), open)
		a.Handle("GET", "/type", get("mine"), open, ReadOnly())
		a.Handle("GET", "/each", func(c *Ctx) error {
			return NewMap("mine", Uint8, Uint64).Each(c, func(uint8, uint64) bool { return true })
		}, open, ReadOnly())
		a.Handle("POST", "/codec", func(c *Ctx) error {
			broken := Codec[string]{Encode: func(string) ([]byte, error) {
				return nil, errors.New("cannot")
			}}
			return NewMap("mine", broken, String).Put(c, "k", "v")
		}, open)
		return nil
	})
	for _, c := range []struct{ method, path, want string }{
		{"POST", "/gov", `500 map "public:ccf.gov.users.info" is the service's own, applications only read it`},
		{"POST", "/internal", `500 map "ccf.internal.x" is the service's own and not for applications`},
		{"POST", "/clear", `500 map "public:ccf.gov.users.info" is the service's own, applications only read it`},
		{"POST", "/delete", `500 map "public:ccf.x" is the service's own, applications only read it`},
		{"GET", "/reserved", `500 map "ccf.gov.secret" is the service's own and not for applications`},
		{"GET", "/users", "200 "},
		{"GET", "/readonly", `500 map "mine" is read-only here: declare the endpoint app.ReadWrite() to write`},
		{"POST", "/fill", "200 "},
		{"GET", "/type", `500 map "mine": a value is not of its type, was it written by something else? 1 bytes, want 8`},
		{"GET", "/each", `500 map "mine": a value is not of its type`},
		{"POST", "/codec", `500 map "mine": key: cannot`},
	} {
		status, body := w.call(c.method, c.path, "")
		body = strings.NewReplacer(`\"`, `"`,
			`{"error":{"code":"InternalError","message":"`, "").Replace(body)
		if got := fmt.Sprint(status, " ", body); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s %s\n got %s\nwant %s", c.method, c.path, got, c.want)
		}
	}
}
