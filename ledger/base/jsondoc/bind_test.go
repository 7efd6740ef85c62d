package jsondoc

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// sampleRow has each kind of field that rows have.
type sampleRow struct {
	Text   string                `json:"s"`
	Count  uint64                `json:"n"`
	Small  int8                  `json:"i"`
	Real   float64               `json:"f"`
	Flag   *bool                 `json:"t"`
	Bytes  []byte                `json:"b"`
	Pair   [2]int                `json:"p"`
	Time   time.Time             `json:"at"`
	Data   Opaque                `json:"o"`
	Raw    json.RawMessage       `json:"r"`
	Any    any                   `json:"a"`
	Inner  *sampleRow            `json:"x"`
	List   []sampleRow           `json:"l"`
	ByName map[string]*sampleRow `json:"m"`
	ByID   map[uint64]string     `json:"k"`
	Hidden string                `json:"-"`
}

// unmarshalByTree says what Unmarshal must do, since audits replay what nodes once decided by it.
func unmarshalByTree(b []byte, v any) error {
	doc, err := Parse(b)
	if err != nil {
		return err
	}
	return json.Unmarshal(withExactNames(doc, reflect.TypeOf(v)).Append(nil), v)
}

// withExactNames keeps only the members that the tags of t name exactly.
func withExactNames(v Value, t reflect.Type) Value {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch {
	case reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()):
	case t.Kind() == reflect.Struct:
		var kept []Member
		for _, m := range v.members {
			for f := range t.Fields() {
				if f.Tag.Get("json") == m.Name {
					kept = append(kept, Member{m.Name, withExactNames(m.Value, f.Type)})
				}
			}
		}
		v.members = kept
	case t.Kind() == reflect.Map:
		for i, m := range v.members {
			v.members[i].Value = withExactNames(m.Value, t.Elem())
		}
	case t.Kind() == reflect.Slice || t.Kind() == reflect.Array:
		for i, item := range v.items {
			v.items[i] = withExactNames(item, t.Elem())
		}
	}
	return v
}

// The value and the error are the same, also for a target that is not empty.
func FuzzUnmarshal(f *testing.F) {
	nested := func(depth int, inner string) string {
		return strings.Repeat("[", depth) + inner + strings.Repeat("]", depth)
	}
	for _, s := range []string{
		`{"s":"a","n":18446744073709551615,"i":-128,"f":1.5e3,"t":true,"b":"AQ==","p":[1,2,3]}`,
		`{"at":"2026-01-02T03:04:05Z","l":[{"s":"a"},null],"m":{"K":{"n":1}},"k":{"1":"a","01":"b"}}`,
		`{"x":{"s":"a"},"x":{"n":2}}`, `{"n":"wrong","n":1}`, `{"s":"a","\u0073":null}`,
		`{"o":{"a":1,"b":2,"a":3},"r":{"a":1,"a":2},"a":{"a":{"b":1},"a":{}}}`,
		` { "o" : [ "\u00e9\/\u2028\u001F\ud83d\ude00<" , -0 , 1.0E+2 ] , "r" : null } `,
		`{"S":"a","N":"wrong","ſ":"a","K":{"1":"a"},"x":{"S":"b"},"-":"a","Hidden":"a","":1}`,
		`{"s":null,"n":null,"t":null,"b":null,"p":null,"o":null,"x":null,"m":null,"at":null}`,
		`{"n":-1,"s":"read on"}`, `{"n":1.0}`, `{"i":128}`, `{"b":"?"}`, `{"b":[1]}`, `{"at":"x"}`,
		`{"l":[{},{"x":{"s":1}}]}`, `{"k":{"a":"b"}}`, `{"unknown":1e999}`, `{"o":-1e999}`,
		`{"f":1e-999}`, `{"o":` + strings.Repeat("9", 310) + `}`, `1e999`,
		"{\"unknown\":\"\xff\"}", `{"s":"\ud800"}`, `{"s":"\udc00\ud800"}`, "\"\xed\xa0\x80\"",
		``, ` `, `null`, `"a\n"`, `7`, `[]`, `{} {}`, `{"s":"a",}`, `{"s":"a"`, "\ufeff{}",
		nested(MaxDepth, "1"), nested(MaxDepth+1, ""), nested(MaxDepth+1, "1"),
	} {
		f.Add([]byte(s))
	}
	targets := []func() any{
		func() any { return new(sampleRow) }, func() any { return new(string) },
		func() any { return new(Opaque) }, func() any { return new(any) },
		func() any { return new([]sampleRow) },
		func() any {
			return &sampleRow{Text: "old", Count: 1, Flag: new(true), Pair: [2]int{1, 2},
				Data: Opaque("1"), Inner: &sampleRow{Count: 2}, List: []sampleRow{{Text: "old"}},
				ByName: map[string]*sampleRow{"K": {Text: "old"}}}
		},
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, target := range targets {
			got, want := target(), target()
			err, wantErr := Unmarshal(b, got), unmarshalByTree(b, want)
			fixture.Equal(t, fmt.Sprintf("%T %[1]v", err), fmt.Sprintf("%T %[1]v", wantErr), b)
			fixture.DeepEqual(t, got, want, b)
		}
	})
}

func TestOfTwoObjectsWithOneNameTheLastCountsWhole(t *testing.T) {
	var row sampleRow
	fixture.Check(t, Unmarshal([]byte(`{"x":{"s":"a"},"x":{"n":2}}`), &row))
	fixture.DeepEqual(t, row, sampleRow{Inner: &sampleRow{Count: 2}})
}

// An application's table may have such a value as its key.
func TestRawValuesKeepTheirStoredForm(t *testing.T) {
	raw := json.RawMessage(`[ "\u2028\u2029\ufffd", "\uFFFD\u00e9\u003c\/\\u2028\\\u2028" ]`)
	fixture.Equal(t, string(fixture.Must(MarshalInOrder(raw))(t)),
		"[\"\u2028\u2029\ufffd\","+`"\uFFFD\u00e9\u003c\/\\u2028\\`+"\u2028\"]")
}
