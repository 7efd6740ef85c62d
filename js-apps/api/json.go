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

// jsonEncoder encodes a response body like JSON.stringify, byte by byte. It encodes plain objects,
// texts and numbers itself, which is faster than the engine.
type jsonEncoder struct {
	i     *runtime.Isolate
	bytes []byte
	// charged is the part of the capacity of bytes that the call's meter knows of.
	charged   int
	heapLimit uint64 // of the script's heap, which would hold the text in the engine
	// tensors keeps NaN and the infinities in lists, as the inference protocol reads them.
	tensors bool
}

// maxEncodeDepth is the depth of nested objects up to which jsonEncoder encodes them. Deeper ones
// are left to the engine, which detects cycles.
const maxEncodeDepth = 4

// maxTensorDepth takes its place for tensors, whose data may have a list for each dimension.
const maxTensorDepth = 32

var nameToJSON = runtime.NewName("toJSON")

// appendValue appends a value. !ok means that an exception is pending.
func (t *jsonEncoder) appendValue(v runtime.Value) (ok bool) {
	if done, ok := t.tryAppendSimple("", v, 0); done || !ok {
		return ok
	}
	s := stringifyJSON(t.i, v)
	defer t.i.Free(s)
	if s.IsException() {
		return false
	}
	t.bytes, ok = t.i.AppendText(t.bytes, s)
	return ok
}

// tryAppendSimple appends prefix and then a value, unless the engine must encode the value.
func (t *jsonEncoder) tryAppendSimple(prefix string, v runtime.Value, depth int) (done, ok bool) {
	if !t.chargeMemory() {
		return false, false
	}
	start := len(t.bytes)
	t.bytes = append(t.bytes, prefix...)
	n, isInt := v.EngineInt()
	switch {
	case isInt:
		t.bytes = strconv.AppendInt(t.bytes, int64(n), 10)
	case v.IsNull():
		t.bytes = append(t.bytes, "null"...)
	case v.IsBool():
		t.bytes = strconv.AppendBool(t.bytes, v.BoolValue())
	case v.IsString():
		return true, t.appendString(v)
	case v.IsObject() && (depth < maxEncodeDepth || t.tensors && depth < maxTensorDepth):
		if open := t.containerAppender(v); open != nil {
			return true, open(v, depth)
		}
		fallthrough
	default:
		t.bytes = t.bytes[:start]
		return false, true
	}
	return true, true
}

// containerAppender returns the function that appends an object with only its members, or a list.
// They must have no toJSON. It is nil for all other values.
func (t *jsonEncoder) containerAppender(v runtime.Value) func(runtime.Value, int) bool {
	i := t.i
	open := t.appendObject
	if !i.IsPlain(v, i.Retained(objectProtoIndex)) {
		if open = t.appendArray; !i.IsArray(v, i.Retained(arrayProtoIndex)) {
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

func (t *jsonEncoder) appendObject(v runtime.Value, depth int) bool {
	t.bytes = append(t.bytes, '{')
	first, valid := len(t.bytes), true
	ok := t.i.ForEachProperty(v, func(name string, member runtime.Value) bool {
		defer t.i.Free(member)
		var small [64]byte
		prefix := small[:0]
		if len(t.bytes) > first {
			prefix = append(prefix, ',')
		}
		_, valid = t.appendMember(string(append(appendQuoted(prefix, name), ':')), name, member,
			depth)
		return valid
	})
	t.bytes = append(t.bytes, '}')
	return ok && valid
}

func (t *jsonEncoder) appendArray(v runtime.Value, depth int) bool {
	length := t.i.Get(v, nameLength)
	n, ok := length.EngineInt()
	if !ok {
		t.i.Free(length)
		t.i.ThrowOutOfMemory() // two thousand million elements
		return false
	}
	prefix := "["
	for k := range int(n) {
		e := t.i.Index(v, k)
		written, ok := t.appendElement(prefix, k, e, depth)
		t.i.Free(e)
		if !ok {
			return false
		}
		if !written {
			t.bytes = append(append(t.bytes, prefix...), "null"...)
		}
		prefix = ","
	}
	if n == 0 {
		t.bytes = append(t.bytes, '[')
	}
	t.bytes = append(t.bytes, ']')
	return true
}

// appendElement is appendMember for an element of a list.
func (t *jsonEncoder) appendElement(prefix string, index int, v runtime.Value,
	depth int) (written, ok bool) {
	if !t.tensors || t.i.TypeOf(v) != "number" {
		return t.appendMember(prefix, itoa(index), v, depth)
	}
	t.bytes, ok = t.i.AppendText(append(t.bytes, prefix...), v)
	return true, ok && t.chargeMemory()
}

// appendMember appends prefix and then a value, or nothing when the value has no JSON.
func (t *jsonEncoder) appendMember(prefix, name string, v runtime.Value,
	depth int) (written, ok bool) {
	switch {
	case v.IsException():
		return false, false
	case v.IsUndefined() || v.IsSymbol():
		return false, t.chargeMemory()
	}
	if done, ok := t.tryAppendSimple(prefix, v, depth+1); done || !ok {
		return done, ok
	}
	return t.appendViaEngine(prefix, name, v)
}

// appendViaEngine encodes the value as the only member of an object, since toJSON gets the member's
// name.
func (t *jsonEncoder) appendViaEngine(prefix, name string, v runtime.Value) (written, ok bool) {
	i := t.i
	alone := i.NewObject()
	defer i.Free(alone)
	if name == nameUnderProto.String() {
		ok = i.Set(alone, nameUnderProto, i.Dup(v))
	} else {
		ok = i.SetText(alone, name, i.Dup(v))
	}
	if !ok {
		return false, false
	}
	s := stringifyJSON(i, alone)
	defer i.Free(s)
	if s.IsException() || !t.chargeMemory() {
		return false, false
	}
	start := len(t.bytes)
	t.bytes = append(t.bytes, prefix...)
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

// chargeMemory charges the growth of the text to the meter. It returns false, with the exception
// pending, when the text exceeds the script's remaining heap. Objects that are members of many
// others make a text far larger than they are.
func (t *jsonEncoder) chargeMemory() bool {
	grown := cap(t.bytes) - t.charged
	t.charged = cap(t.bytes)
	if t.i.HeapBytes()+uint64(len(t.bytes)) <= t.heapLimit &&
		(grown == 0 || t.i.ChargeHost(int64(grown))) {
		return true
	}
	t.i.ThrowOutOfMemory()
	return false
}

// appendString appends a text. Most need no escapes.
func (t *jsonEncoder) appendString(v runtime.Value) (ok bool) {
	t.bytes = append(t.bytes, '"')
	start := len(t.bytes)
	if t.bytes, ok = t.i.AppendText(t.bytes, v); !ok {
		return false
	}
	if k := indexEscape(t.bytes[start:]); k >= 0 {
		rest := string(t.bytes[start+k:])
		t.bytes = appendEscaped(t.bytes[:start+k], rest)
	}
	t.bytes = append(t.bytes, '"')
	return true
}

func appendQuoted(dst []byte, text string) []byte {
	return append(appendEscaped(append(dst, '"'), text), '"')
}

// surrogateLeadByte is the first of the three bytes of a lone surrogate, which is not a character.
const surrogateLeadByte = 0xED

// indexEscape finds the first byte that JSON must escape, or -1.
func indexEscape(text []byte) int {
	for k := plainASCIIPrefixLen(text); k < len(text); k++ {
		if c := text[k]; c < ' ' || c == '"' || c == '\\' || c == surrogateLeadByte {
			return k
		}
	}
	return -1
}

// plainASCIIPrefixLen returns the length of a beginning of text that is ASCII and needs no escapes.
// It looks at eight bytes at once. A byte that is too small borrows from its upper bit, which ASCII
// leaves free.
func plainASCIIPrefixLen(text []byte) (n int) {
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
		case c == surrogateLeadByte && k+2 < len(text) && text[k+1] >= 0xA0:
			dst = fmt.Appendf(dst, "\\u%04x", 0xD000|int(text[k+1]&0x3F)<<6|int(text[k+2]&0x3F))
			k += 2
		default:
			dst = append(dst, c)
		}
	}
	return dst
}

// jsonParser parses a JSON text. It reports no errors: any text that it does not support is parsed
// by the engine, from the start.
type jsonParser struct {
	i    *runtime.Isolate
	rest []byte
}

// maxParseDepth bounds the depth of lists and objects that a jsonParser parses.
const maxParseDepth = 32

// tryParseJSON is JSON.parse for valid texts without rare features; !ok means that nothing was
// made.
func tryParseJSON(i *runtime.Isolate, text []byte) (v runtime.Value, ok bool) {
	if bytes.Contains(text, []byte("\\u")) {
		return v, false
	}
	r := jsonParser{i, text}
	if v, ok = r.parseValue(0); !ok {
		return v, false
	}
	if r.skipSpace(); len(r.rest) > 0 {
		i.Free(v)
		return runtime.Undefined, false
	}
	return v, true
}

// skipSpace skips white space between two tokens.
func (r *jsonParser) skipSpace() {
	for len(r.rest) > 0 && (r.rest[0] == ' ' || r.rest[0] == '\n' || r.rest[0] == '\r' ||
		r.rest[0] == '\t') {
		r.rest = r.rest[1:]
	}
}

// consumeByte skips white space, and then the character c if it is there.
func (r *jsonParser) consumeByte(c byte) bool {
	r.skipSpace()
	if len(r.rest) == 0 || r.rest[0] != c {
		return false
	}
	r.rest = r.rest[1:]
	return true
}

func (r *jsonParser) parseValue(depth int) (v runtime.Value, ok bool) {
	r.skipSpace()
	if len(r.rest) == 0 || depth > maxParseDepth {
		return v, false
	}
	switch r.rest[0] {
	case '{':
		return r.parseContainer(r.i.NewObject(), r.parseMembers, depth)
	case '[':
		return r.parseContainer(r.i.NewArray(), r.parseElements, depth)
	case '"':
		text, ok := r.parseString()
		if !ok {
			return v, false
		}
		v = r.i.StringFromBytes(text)
		return r.dropIfException(v)
	case 't':
		return runtime.True, r.consumeLiteral("true")
	case 'f':
		return runtime.False, r.consumeLiteral("false")
	case 'n':
		return runtime.Null, r.consumeLiteral("null")
	}
	return r.parseNumber()
}

// dropIfException drops the exception and returns !ok when the engine had no memory. The engine's
// own parser then reports that.
func (r *jsonParser) dropIfException(v runtime.Value) (runtime.Value, bool) {
	if v.IsException() {
		r.i.DropException()
		return v, false
	}
	return v, true
}

func (r *jsonParser) consumeLiteral(w string) bool {
	if !bytes.HasPrefix(r.rest, []byte(w)) {
		return false
	}
	r.rest = r.rest[len(w):]
	return true
}

// parseContainer fills an array or an object, and frees it if that fails.
func (r *jsonParser) parseContainer(v runtime.Value, fill func(v runtime.Value, depth int) bool,
	depth int) (runtime.Value, bool) {
	r.rest = r.rest[1:]
	if v, ok := r.dropIfException(v); !ok {
		return v, false
	}
	if !fill(v, depth+1) {
		r.i.Free(v)
		return runtime.Undefined, false
	}
	return v, true
}

func (r *jsonParser) parseMembers(obj runtime.Value, depth int) bool {
	if r.consumeByte('}') {
		return true
	}
	for {
		if r.skipSpace(); len(r.rest) == 0 || r.rest[0] != '"' {
			return false
		}
		text, ok := r.parseString()
		if !ok || !r.consumeByte(':') {
			return false
		}
		name := string(text)
		v, ok := r.parseValue(depth)
		if !ok || !r.setMember(obj, name, v) {
			return false
		}
		if !r.consumeByte(',') {
			return r.consumeByte('}')
		}
	}
}

func (r *jsonParser) setMember(obj runtime.Value, name string, v runtime.Value) bool {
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

func (r *jsonParser) parseElements(list runtime.Value, depth int) bool {
	if r.consumeByte(']') {
		return true
	}
	for n := 0; ; n++ {
		v, ok := r.parseValue(depth)
		if !ok {
			return false
		}
		if !r.i.Append(list, n, v) {
			r.i.DropException()
			return false
		}
		if !r.consumeByte(',') {
			return r.consumeByte(']')
		}
	}
}

// parseString reads a string. The result is valid until the next one is read.
func (r *jsonParser) parseString() ([]byte, bool) {
	r.rest = r.rest[1:]
	end := bytes.IndexByte(r.rest, '"')
	if end < 0 {
		return nil, false
	}
	text := r.rest[:end]
	if bytes.IndexByte(text, '\\') >= 0 {
		return r.parseEscapedString()
	}
	r.rest = r.rest[end+1:]
	return text, isUnescapedText(text)
}

// isUnescapedText reports whether the text needs no escapes in a string.
func isUnescapedText(text []byte) bool {
	ascii := true
	for _, c := range text[plainASCIIPrefixLen(text):] {
		if c < ' ' {
			return false
		}
		ascii = ascii && c < utf8.RuneSelf
	}
	return ascii || utf8.Valid(text)
}

// parseEscapedString reads a string with escapes.
func (r *jsonParser) parseEscapedString() ([]byte, bool) {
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

// parseNumber reads a number by the grammar of RFC 8259, and chooses integer or float as the engine
// does.
func (r *jsonParser) parseNumber() (v runtime.Value, ok bool) {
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
