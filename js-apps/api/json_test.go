package api

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/runtime"
	"concordat/tests/fixture"
)

// responseBodies are bodies whose JSON must equal that of JSON.stringify. Each is encoded twice.
var responseBodies = []string{
	`({})`, `({msg: "v".repeat(300)})`,
	`({a: 1, b: -0, c: 0.1, d: 1e21, e: NaN, f: -Infinity, g: 2**31, h: -(2**31)})`,
	`({a: null, b: true, c: false, d: undefined, e: Symbol("s"), f() {}, g: 1})`,
	`({a: undefined})`, `({f() {}, a: 1})`,
	`({quotes: 'a"b\\c/d', control: "\b\t\n\v\f\r\u0000\u001f\u007f\u2028", latin: "é", more: "€ 😀", "k\"ey\n": 1})`,
	`({high: "a\ud800b", low: "\udc00", swapped: "\udc00\ud800", last: "x\ud83d", near: "\ud7ff\ue000", "\ud801": 1})`,
	`({b: 1, 2: 1, a: 1, 1: 1, [Symbol("no")]: 1})`,
	`JSON.parse('{"__proto__": {"a": 1}, "b": {"__proto__": 2}}')`,
	`({a: [1, "x", {b: undefined}], b: [], c: [[]]})`, `[1, {a: 1}]`,
	`({a: {b: {c: {d: {e: {f: {g: "deep"}}}}}}})`,
	`({at: new Date(0), s: new String("x"), n: new Number(5), b: new Boolean(false), re: /x/, e: new Error("x"), m: new Map([[1, 2]])})`,
	`new Date(0)`, `({toJSON(k) { return "key " + k }})`,
	`({a: {toJSON(k) { return {k} }}, b: Object.assign(() => 1, {toJSON(k) { return k }})})`,
	`({a: {toJSON: 5, b: 1}, c: {toJSON() {}}})`,
	`(() => { let n = 0; return {get a() { return ++n }, get b() { return {n: ++n, get c() { return [++n] }} }} })()`,
	`(() => { const o = {get a() { delete this.b; this.c = 2; return 1 }, b: 1}; return o })()`,
	`Object.create({inherited: 1}, {hidden: {value: 1}, shown: {value: 2, enumerable: true}})`,
	`Object.create(null, {a: {value: 1, enumerable: true}})`,
	`(() => { const o = {}; o.self = o; return o })()`,
	`(() => { const o = {a: {b: {}}}; o.a.b.c = [o]; return o })()`,
	`({a: 1n})`, `({get a() { throw new RangeError("no") }})`, `({a: {toJSON() { throw 7 }}})`,
	`({get toJSON() { throw new Error("no") }})`,
	`new Proxy({a: 1, b: {c: 2}}, {})`, `new Proxy([1, 2], {})`,
	`({p: new Proxy({a: 1}, {get: (t, k) => k === "a" ? 5 : t[k]})})`,
	`(() => { const p = []; for (let n = 0; n < 40; n++) p.push("piece " + n); let s = ""; for (const x of p) s += x; return {s} })()`,
	`(function () { return arguments })(1, 2)`,
	`globalThis.undefined`, `true`, `5`, `null`, `(() => 1)`,
	`JSON.rawJSON ? JSON.rawJSON("1.0") : 1`,
	`({a: JSON.rawJSON ? JSON.rawJSON("1.0") : 1})`, `Object.freeze({a: 1})`,
	`new (class A { x = 1; get y() { return 2 } })()`,
}

// randomBodySource returns a random body with some nesting.
func randomBodySource(r *rand.Rand, depth int) string {
	texts := []string{
		`"plain"`, `"\"\\"`, `"\ud83d\ude00"`, `"\ud83d"`, `"\n"`, `"ä"`,
		`"__proto__"`, `"7"`, `""`,
	}
	switch n := r.IntN(12); {
	case n < 4 && depth > 0:
		var b strings.Builder
		for range r.IntN(4) {
			fmt.Fprintf(&b, "[%s]: %s, ", texts[r.IntN(len(texts))], randomBodySource(r, depth-1))
		}
		return "({" + b.String() + "})"
	case n == 4 && depth > 0:
		return "[" + randomBodySource(r, depth-1) + ", " + randomBodySource(r, depth-1) + "]"
	case n < 8:
		return texts[r.IntN(len(texts))]
	case n == 8:
		return fmt.Sprint(r.NormFloat64())
	case n == 9:
		return fmt.Sprint(r.Int32())
	}
	return []string{"null", "true", "undefined", "NaN", "-0"}[r.IntN(5)]
}

// Results, errors, and the calls of getters are the same.
func TestJSONIsThatOfTheEngine(t *testing.T) {
	it := newEmptyInterpreter(t)
	r := rand.New(rand.NewPCG(7, 7))
	list := responseBodies
	for range 3000 {
		list = append(list, "({a: "+randomBodySource(r, 6)+"})")
	}
	for _, source := range list {
		want := it.jsonOf(t, source, DefaultLimits, func(v runtime.Value) (string, bool) {
			s := stringifyJSON(it.iso, v)
			defer it.iso.Free(s)
			if s.IsException() {
				return "", false
			}
			return it.iso.Text(s)
		})
		got := it.jsonOf(t, source, DefaultLimits, func(v runtime.Value) (string, bool) {
			j := jsonEncoder{i: it.iso, heapLimit: DefaultLimits.HeapBytes}
			ok := j.appendValue(v)
			return string(j.bytes), ok
		})
		fixture.Equal(t, got, want, source)
	}
}

// An object that is named often, at each of several levels, must not take more memory outside the
// script's heap than the heap's limit.
func TestJSONCountsAsMemory(t *testing.T) {
	it := newEmptyInterpreter(t)
	limits := Limits{HeapBytes: 8 << 20, StackBytes: 1 << 20, Time: time.Minute}
	long := func(inner string) string {
		return `(() => { const s = "v".repeat(1 << 20), o = {}; for (let n = 0; n < 100; n++) o["m" + n] = ` + inner + `; return o })()`
	}
	for _, source := range []string{
		long(`s`), long(`[s]`), long(`{s}`),
		`(() => { let o = 7; for (let level = 0; level < 3; level++) { const next = {}; for (let n = 0; n < 1000; n++) next["m" + n] = o; o = next } return o })()`,
	} {
		most := 0
		got := it.jsonOf(t, source, limits, func(v runtime.Value) (string, bool) {
			j := jsonEncoder{i: it.iso, heapLimit: limits.HeapBytes}
			ok := j.appendValue(v)
			most = len(j.bytes)
			return "", ok
		})
		if got != "throws "+outOfMemory || most > int(limits.HeapBytes) {
			t.Errorf("%s: %s, after %d bytes", source, got, most)
		}
	}
}

// newEmptyInterpreter is an interpreter without an application.
func newEmptyInterpreter(t *testing.T) *interpreter {
	it := fixture.Must(newInterpreter(false, concordatFeatures{}, Globals{}))(t)
	t.Cleanup(it.close)
	return it
}

// toJSON evaluates a source and returns its JSON, or the text of an exception.
func (it *interpreter) jsonOf(t *testing.T, source string, l Limits,
	text func(runtime.Value) (string, bool)) (s string) {
	fixture.Check(t, it.iso.Run(t.Context(), l.toRuntime(), func() error {
		v := it.iso.Eval("answer.js", source)
		defer it.iso.Free(v)
		var ok bool
		if s, ok = text(v); !ok {
			s = "throws " + it.describeException(it.iso.Exception()).Reason
		}
		return nil
	}))
	return s
}

// texts are valid and almost valid JSON.
var texts = []string{
	`{}`, `[]`, ` { "a" : 1 , "b" : [ 1 , 2 ] } `,
	`{"id":17,"msg":"hello"}`, `{"a":1,"a":2,"b":3,"a":{"c":4}}`, `{"2":1,"b":1,"1":1}`,
	`{"__proto__":{"x":1},"constructor":1}`,
	`{"__proto__":null}`, `{"":0}`, `["",{}]`, `"text"`, `"tab\tquote\"slash\/back\\line\n\r\b\f"`,
	`"\u0041"`, `{"a\n":"\u00e9"}`,
	`"é€😀"`, "\"\xff\"", "\"\xed\xa0\x80\"", "\"\xc3\"", "\"a\tb\"", "\"a\x00b\"", `"\x"`,
	`"\"`, `"`, `"a`, `'a'`,
	`0`, `-0`, `-0.0`, `0.0`, `1.0`, `1e2`, `1E+2`, `1e-2`, `-1`, `01`, `-01`, `1.`, `.5`, `+1`,
	`1e`, `-`, `0x10`, `1_0`, `2147483647`, `2147483648`, `-2147483648`, `-2147483649`, `00`,
	`9007199254740993`, `123456789012345678901234567890`, `0.1`, `5e-324`, `2e-324`,
	`1.7976931348623157e308`, `1e400`, `-1e400`, `1e-400`, `NaN`, `Infinity`, `1 2`,
	`true`, `false`, `null`, `tru`, `truex`, `nul`, `[1,]`, `[,1]`, `{"a":1,}`, `{a:1}`, `{"a"}`,
	`{"a":}`, `[1 2]`, `[1`, `{"a":1`, ``, ` `, `]`, `// x`, `[1] x`, "\ufeff1", "\v1", "1\u00a0",
	strings.Repeat("[", 31) + strings.Repeat("]", 31),
	strings.Repeat("[", 40) + strings.Repeat("]", 40),
}

// randomJSONText joins a few of them.
func randomJSONText(r *rand.Rand, depth int) string {
	part := texts[r.IntN(len(texts))]
	switch n := r.IntN(8); {
	case depth == 0:
	case n < 3:
		part = fmt.Sprintf(`{"a":%s, "b%d" : %s}`, randomJSONText(r, depth-1), r.IntN(3),
			randomJSONText(r, depth-1))
	case n < 5:
		part = "[" + randomJSONText(r, depth-1) + "," + randomJSONText(r, depth-1) + " ]"
	}
	if !json.Valid([]byte(part)) && r.IntN(8) > 0 {
		return "7"
	}
	return part
}

// mutateOneChar inserts or replaces one character of a text.
func mutateOneChar(r *rand.Rand, text string) string {
	const some = "{}[]\",:\\ \n01-.eEtfnu\xff\xc3\xa9"
	k, c := r.IntN(len(text)+1), some[r.IntN(len(some))]
	return text[:k] + string([]byte{c}) + text[min(k+r.IntN(2), len(text)):]
}

// TestEscapesAtEachOffset: every byte is recognised wherever it stands among others.
func TestEscapesAtEachOffset(t *testing.T) {
	for c := range 256 {
		for place := range 18 {
			text := []byte(strings.Repeat("x", 18))
			text[place] = byte(c)
			want := -1
			if c < ' ' || c == '"' || c == '\\' || c == surrogateLeadByte {
				want = place
			}
			if got := indexEscape(text); got != want {
				t.Errorf("byte %#x at %d: to be escaped at %d, want %d", c, place, got, want)
			}
			if got, want := isUnescapedText(text), c >= ' ' && c < 0x80; got != want {
				t.Errorf("byte %#x at %d: a text %t, want %t", c, place, got, want)
			}
		}
	}
}

// TestJSONIsReadAsByTheEngine: both parsers give the same value, including the kind of each number.
func TestJSONIsReadAsByTheEngine(t *testing.T) {
	it := newEmptyInterpreter(t)
	r := rand.New(rand.NewPCG(8, 8))
	list := slices.Clone(texts)
	for range 10000 {
		text := randomJSONText(r, 3)
		list = append(list, text, mutateOneChar(r, text))
	}
	read := 0
	for _, text := range list {
		fixture.Check(t, it.iso.Run(t.Context(), DefaultLimits.toRuntime(), func() error {
			v, ok := tryParseJSON(it.iso, []byte(text))
			defer it.iso.Free(v)
			if !ok {
				return nil
			}
			read++
			want := it.iso.ParseJSON([]byte(text), jsonName)
			defer it.iso.Free(want)
			if want.IsException() {
				t.Errorf("%q is read, and is not JSON: %s", text,
					it.describeException(it.iso.Exception()).Reason)
			} else if !equalJSONValues(it.iso, v, want) {
				t.Errorf("%q is read as another value", text)
			}
			return nil
		}))
	}
	if read < len(list)/3 {
		t.Errorf("only %d of %d texts are read", read, len(list))
	}
}

// equalJSONValues compares two values that JSON can express.
func equalJSONValues(i *runtime.Isolate, a, b runtime.Value) bool {
	if i.TypeOf(a) != i.TypeOf(b) {
		return false
	}
	if !a.IsObject() {
		m, isInt := a.EngineInt()
		n, wasInt := b.EngineInt()
		x, _ := i.Text(a)
		y, _ := i.Text(b)
		negative := a == runtime.Float(math.Copysign(0, -1))
		return isInt == wasInt && (!isInt || m == n) && x == y &&
			negative == (b == runtime.Float(math.Copysign(0, -1)))
	}
	members := func(v runtime.Value) (names []string, values []runtime.Value) {
		i.ForEachProperty(v, func(name string, v runtime.Value) bool {
			names, values = append(names, name), append(values, v)
			return true
		})
		return names, values
	}
	list, length := i.GetText(a, "length"), i.GetText(b, "length")
	names, values := members(a)
	others, rest := members(b)
	ok := list == length && slices.Equal(names, others)
	for k := range names {
		ok = ok && equalJSONValues(i, values[k], rest[k])
	}
	for _, v := range append(values, rest...) {
		i.Free(v)
	}
	return ok
}
