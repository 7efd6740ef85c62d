package api

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"concordat/js-apps/runtime"
)

// The engine takes some ten nanoseconds for each character of a JSON text, in either direction. The
// functions here handle simple values with the same result, and leave all others to the engine.

// jsonText encodes an answer like JSON.stringify, byte by byte. It encodes plain objects, texts and
// numbers itself, which is faster than the engine.
type jsonText struct {
	i     *runtime.Isolate
	bytes []byte
	// charged is the part of the capacity of bytes that the call's meter knows of.
	charged int
	limit   uint64 // of the script's heap, which would hold the text in the engine
}

// deepest is the depth of nested objects up to which jsonText encodes them. Deeper ones are left to
// the engine, which detects cycles.
const deepest = 4

var nameToJSON = runtime.NewName("toJSON")

// whole appends a value. !ok means that an exception is pending.
func (t *jsonText) whole(v runtime.Value) (ok bool) {
	if done, ok := t.simple("", v, 0); done || !ok {
		return ok
	}
	s := stringify(t.i, v)
	defer t.i.Free(s)
	if s.IsException() {
		return false
	}
	t.bytes, ok = t.i.AppendText(t.bytes, s)
	return ok
}

// simple appends lead and then a value, unless the engine must encode the value.
func (t *jsonText) simple(lead string, v runtime.Value, depth int) (done, ok bool) {
	if !t.fits() {
		return false, false
	}
	start := len(t.bytes)
	t.bytes = append(t.bytes, lead...)
	n, isInt := v.EngineInt()
	switch {
	case isInt:
		t.bytes = strconv.AppendInt(t.bytes, int64(n), 10)
	case v.IsNull():
		t.bytes = append(t.bytes, "null"...)
	case v.IsBool():
		t.bytes = strconv.AppendBool(t.bytes, v.Truth())
	case v.IsString():
		return true, t.quoted(v)
	case v.IsObject() && depth < deepest:
		if open := t.opener(v); open != nil {
			return true, open(v, depth)
		}
		fallthrough
	default:
		t.bytes = t.bytes[:start]
		return false, true
	}
	return true, true
}

// opener returns the function that appends an object with only its members, or a list. They must
// have no toJSON. It is nil for all other values.
func (t *jsonText) opener(v runtime.Value) func(runtime.Value, int) bool {
	i := t.i
	open := t.object
	if !v.IsPlain(i.Kept(keptObjectProto)) {
		if open = t.elements; !v.IsList(i.Kept(keptArrayProto)) {
			return nil
		}
	}
	f := i.Get(v, nameToJSON)
	i.Free(f)
	switch {
	case f.IsException():
		return func(runtime.Value, int) bool { return false }
	case f.IsUndefined():
		return open
	}
	return nil
}

func (t *jsonText) object(v runtime.Value, depth int) bool {
	t.bytes = append(t.bytes, '{')
	first, good := len(t.bytes), true
	ok := t.i.Each(v, func(name string, member runtime.Value) bool {
		defer t.i.Free(member)
		var small [64]byte
		lead := small[:0]
		if len(t.bytes) > first {
			lead = append(lead, ',')
		}
		_, good = t.member(string(append(appendQuoted(lead, name), ':')), name, member, depth)
		return good
	})
	t.bytes = append(t.bytes, '}')
	return ok && good
}

func (t *jsonText) elements(v runtime.Value, depth int) bool {
	length := t.i.Get(v, nameLength)
	n, ok := length.EngineInt()
	if !ok {
		t.i.Free(length)
		t.i.ThrowOutOfMemory() // two thousand million elements
		return false
	}
	lead := "["
	for k := range int(n) {
		e := t.i.Index(v, k)
		written, ok := t.member(lead, itoa(k), e, depth)
		t.i.Free(e)
		if !ok {
			return false
		}
		if !written {
			t.bytes = append(append(t.bytes, lead...), "null"...)
		}
		lead = ","
	}
	if n == 0 {
		t.bytes = append(t.bytes, '[')
	}
	t.bytes = append(t.bytes, ']')
	return true
}

// member appends lead and then a value, or nothing when the value has no JSON.
func (t *jsonText) member(lead, name string, v runtime.Value, depth int) (written, ok bool) {
	switch {
	case v.IsException():
		return false, false
	case v.IsUndefined() || v.IsSymbol():
		return false, t.fits()
	}
	if done, ok := t.simple(lead, v, depth+1); done || !ok {
		return done, ok
	}
	return t.byEngine(lead, name, v)
}

// byEngine encodes the value as the only member of an object, since toJSON gets the member's name.
func (t *jsonText) byEngine(lead, name string, v runtime.Value) (written, ok bool) {
	i := t.i
	alone := i.NewObject()
	defer i.Free(alone)
	if name == nameUnderProto.String() {
		ok = i.Set(alone, nameUnderProto, runtime.Dup(v))
	} else {
		ok = i.SetText(alone, name, runtime.Dup(v))
	}
	if !ok {
		return false, false
	}
	s := stringify(i, alone)
	defer i.Free(s)
	if s.IsException() || !t.fits() {
		return false, false
	}
	start := len(t.bytes)
	t.bytes = append(t.bytes, lead...)
	from := len(t.bytes)
	if t.bytes, ok = i.AppendText(t.bytes, s); !ok {
		return false, false
	}
	if len(t.bytes) == from+len("{}") {
		t.bytes = t.bytes[:start]
		return false, true
	}
	t.bytes = slices.Delete(t.bytes[:len(t.bytes)-1], from,
		from+len(appendQuoted([]byte("{"), name))+len(":"))
	return true, true
}

// fits returns false, with the exception pending, when the text exceeds the script's remaining
// heap. Objects that are members of many others make a text far larger than they are.
func (t *jsonText) fits() bool {
	grown := cap(t.bytes) - t.charged
	t.charged = cap(t.bytes)
	if t.i.HeapBytes()+uint64(len(t.bytes)) <= t.limit &&
		(grown == 0 || t.i.ChargeHost(int64(grown))) {
		return true
	}
	t.i.ThrowOutOfMemory()
	return false
}

// quoted appends a text. Most need no escapes.
func (t *jsonText) quoted(v runtime.Value) (ok bool) {
	t.bytes = append(t.bytes, '"')
	start := len(t.bytes)
	if t.bytes, ok = t.i.AppendText(t.bytes, v); !ok {
		return false
	}
	if k := escapeAt(t.bytes[start:]); k >= 0 {
		rest := string(t.bytes[start+k:])
		t.bytes = appendEscaped(t.bytes[:start+k], rest)
	}
	t.bytes = append(t.bytes, '"')
	return true
}

func appendQuoted(dst []byte, text string) []byte {
	return append(appendEscaped(append(dst, '"'), text), '"')
}

// surrogate is the first of the three bytes of a lone surrogate, which is not a character.
const surrogate = 0xED

// escapeAt finds the first byte that JSON must escape, or -1.
func escapeAt(text []byte) int {
	for k := plain(text); k < len(text); k++ {
		if c := text[k]; c < ' ' || c == '"' || c == '\\' || c == surrogate {
			return k
		}
	}
	return -1
}

// plain returns the length of a beginning of text that is ASCII and needs no escapes. It looks at
// eight bytes at once. A byte that is too small borrows from its upper bit, which ASCII leaves
// free.
func plain(text []byte) (n int) {
	const each, upper = 0x0101010101010101, 0x8080808080808080
	for len(text)-n >= 8 {
		b := binary.NativeEndian.Uint64(text[n:])
		quote, backslash := b^each*'"', b^each*'\\'
		if (b|(b-each*' ')|(quote-each)|(backslash-each))&upper != 0 {
			break
		}
		n += 8
	}
	return n
}

func appendEscaped(dst []byte, text string) []byte {
	const short = "\b\t\n\f\r\"\\"
	for k := 0; k < len(text); k++ {
		c := text[k]
		n := strings.IndexByte(short, c)
		switch {
		case n >= 0:
			dst = append(dst, '\\', "btnfr\"\\"[n])
		case c < ' ':
			dst = fmt.Appendf(dst, "\\u%04x", c)
		case c == surrogate && k+2 < len(text) && text[k+1] >= 0xA0:
			dst = fmt.Appendf(dst, "\\u%04x", 0xD000|int(text[k+1]&0x3F)<<6|int(text[k+2]&0x3F))
			k += 2
		default:
			dst = append(dst, c)
		}
	}
	return dst
}

// jsonReader parses a JSON text. It reports no errors: any text that it does not support is parsed
// by the engine, from the start.
type jsonReader struct {
	i    *runtime.Isolate
	rest []byte
}

// deepestRead bounds the depth of lists and objects that a jsonReader parses.
const deepestRead = 32

// readJSON is JSON.parse for valid texts without rare features; !ok means that nothing was made.
func readJSON(i *runtime.Isolate, text []byte) (v runtime.Value, ok bool) {
	if bytes.Contains(text, []byte("\\u")) {
		return v, false
	}
	r := jsonReader{i, text}
	if v, ok = r.value(0); !ok {
		return v, false
	}
	if r.blank(); len(r.rest) > 0 {
		i.Free(v)
		return runtime.Undefined, false
	}
	return v, true
}

// blank skips blanks between two tokens.
func (r *jsonReader) blank() {
	for len(r.rest) > 0 && (r.rest[0] == ' ' || r.rest[0] == '\n' || r.rest[0] == '\r' ||
		r.rest[0] == '\t') {
		r.rest = r.rest[1:]
	}
}

// next skips blanks, and then the character c if it is there.
func (r *jsonReader) next(c byte) bool {
	r.blank()
	if len(r.rest) == 0 || r.rest[0] != c {
		return false
	}
	r.rest = r.rest[1:]
	return true
}

func (r *jsonReader) value(depth int) (v runtime.Value, ok bool) {
	r.blank()
	if len(r.rest) == 0 || depth > deepestRead {
		return v, false
	}
	switch r.rest[0] {
	case '{':
		return r.made(r.i.NewObject(), r.members, depth)
	case '[':
		return r.made(r.i.NewArray(), r.elements, depth)
	case '"':
		text, ok := r.text()
		if !ok {
			return v, false
		}
		v = r.i.StringOf(text)
		return r.unless(v)
	case 't':
		return runtime.True, r.word("true")
	case 'f':
		return runtime.False, r.word("false")
	case 'n':
		return runtime.Null, r.word("null")
	}
	return r.number()
}

// unless returns !ok when the engine had no memory: the engine then reports it itself.
func (r *jsonReader) unless(v runtime.Value) (runtime.Value, bool) {
	if v.IsException() {
		r.i.DropException()
		return v, false
	}
	return v, true
}

func (r *jsonReader) word(w string) bool {
	if !bytes.HasPrefix(r.rest, []byte(w)) {
		return false
	}
	r.rest = r.rest[len(w):]
	return true
}

// made fills a list or an object.
func (r *jsonReader) made(v runtime.Value, fill func(v runtime.Value, depth int) bool,
	depth int) (runtime.Value, bool) {
	r.rest = r.rest[1:]
	if v, ok := r.unless(v); !ok {
		return v, false
	}
	if !fill(v, depth+1) {
		r.i.Free(v)
		return runtime.Undefined, false
	}
	return v, true
}

func (r *jsonReader) members(obj runtime.Value, depth int) bool {
	if r.next('}') {
		return true
	}
	for {
		if r.blank(); len(r.rest) == 0 || r.rest[0] != '"' {
			return false
		}
		text, ok := r.text()
		if !ok || !r.next(':') {
			return false
		}
		name := string(text)
		v, ok := r.value(depth)
		if !ok || !r.set(obj, name, v) {
			return false
		}
		if !r.next(',') {
			return r.next('}')
		}
	}
}

func (r *jsonReader) set(obj runtime.Value, name string, v runtime.Value) bool {
	ok := false
	if name == nameUnderProto.String() { // an ordinary member, not the prototype
		ok = r.i.Set(obj, nameUnderProto, v)
	} else {
		ok = r.i.SetText(obj, name, v)
	}
	if !ok {
		r.i.DropException()
	}
	return ok
}

func (r *jsonReader) elements(list runtime.Value, depth int) bool {
	if r.next(']') {
		return true
	}
	for n := 0; ; n++ {
		v, ok := r.value(depth)
		if !ok {
			return false
		}
		if !r.i.Append(list, n, v) {
			r.i.DropException()
			return false
		}
		if !r.next(',') {
			return r.next(']')
		}
	}
}

// text reads a string. The result is valid until the next one is read.
func (r *jsonReader) text() ([]byte, bool) {
	r.rest = r.rest[1:]
	end := bytes.IndexByte(r.rest, '"')
	if end < 0 {
		return nil, false
	}
	text := r.rest[:end]
	if bytes.IndexByte(text, '\\') >= 0 {
		return r.escaped()
	}
	r.rest = r.rest[end+1:]
	return text, isText(text)
}

// isText reports whether the text needs no escapes in a string.
func isText(text []byte) bool {
	ascii := true
	for _, c := range text[plain(text):] {
		if c < ' ' {
			return false
		}
		ascii = ascii && c < utf8.RuneSelf
	}
	return ascii || utf8.Valid(text)
}

// escaped reads a string with escapes.
func (r *jsonReader) escaped() ([]byte, bool) {
	var text []byte
	for k := 0; k < len(r.rest); k++ {
		switch c := r.rest[k]; {
		case c == '"':
			r.rest = r.rest[k+1:]
			return text, utf8.Valid(text)
		case c < ' ':
			return nil, false
		case c != '\\':
			text = append(text, c)
		default:
			k++
			n := -1
			if k < len(r.rest) {
				n = strings.IndexByte(`btnfr"\/`, r.rest[k])
			}
			if n < 0 {
				return nil, false
			}
			text = append(text, "\b\t\n\f\r\"\\/"[n])
		}
	}
	return nil, false
}

// number reads a number by the grammar of RFC 8259, and chooses integer or float as the engine
// does.
func (r *jsonReader) number() (v runtime.Value, ok bool) {
	end := 0
	for end < len(r.rest) && strings.IndexByte("+-.0123456789Ee", r.rest[end]) >= 0 {
		end++
	}
	token := string(r.rest[:end])
	r.rest = r.rest[end:]
	digits := strings.TrimPrefix(token, "-")
	if digits == "" || digits[0] < '0' || digits[0] > '9' ||
		digits[0] == '0' && len(digits) > 1 && digits[1] >= '0' && digits[1] <= '9' {
		return v, false
	}
	if n, err := strconv.ParseInt(token, 10, 32); err == nil && (n != 0 || token == "0") {
		return runtime.Int(int32(n)), true
	}
	if point := strings.IndexByte(token, '.'); point >= 0 &&
		(point+1 == len(token) || token[point+1] < '0' || token[point+1] > '9') {
		return v, false
	}
	f, err := strconv.ParseFloat(token, 64)
	if err != nil {
		return v, false
	}
	if n := int32(f); float64(n) == f && (n != 0 || !math.Signbit(f)) {
		return runtime.Int(n), true
	}
	return runtime.Float(f), true
}
