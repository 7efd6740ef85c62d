package runtime

import (
	"encoding/binary"
	"unicode/utf8"

	lib "modernc.org/libquickjs"
)

// scratchBytes is the size of an isolate's buffer for texts that the engine gets. Longer ones get
// separate memory during the call.
const scratchBytes = 64 << 10

// withCString copies text and a NUL to memory that the engine can read, and calls use.
func (i *Isolate) withCString(text []byte, use func(addr uintptr)) bool {
	m := i.scratch
	if len(text) >= scratchBytes {
		var err error
		if m, err = mapMemory(roundUp(len(text)+1, pageSize)); err != nil {
			return false
		}
		defer m.unmap()
	}
	copy(m.mem, text)
	m.mem[len(text)] = 0
	use(m.base)
	return true
}

// String makes a string from UTF-8 text. Surrogates encoded as three bytes become lone surrogates.
// Other invalid bytes become U+FFFD.
func (i *Isolate) String(text string) Value {
	if len(text) < scratchBytes {
		n := copy(i.scratch.mem, text)
		return Value(lib.XJS_NewStringLen(i.tls, i.ctx, i.scratch.base, lib.Tsize_t(n)))
	}
	return i.StringFromBytes([]byte(text))
}

// StringFromBytes does the same for bytes.
func (i *Isolate) StringFromBytes(text []byte) Value {
	v := Exception
	if !i.withCString(text, func(addr uintptr) {
		v = Value(lib.XJS_NewStringLen(i.tls, i.ctx, addr, lib.Tsize_t(len(text))))
	}) {
		return i.ThrowOutOfMemory()
	}
	return v
}

// Text returns ToString(v) as UTF-8, with lone surrogates as three bytes; !ok means that the
// conversion threw and the exception is pending.
func (i *Isolate) Text(v Value) (text string, ok bool) {
	b, ok := i.AppendText(nil, v)
	return string(b), ok
}

// AppendText appends Text(v) to dst.
func (i *Isolate) AppendText(dst []byte, v Value) ([]byte, bool) {
	out, ok := i.appendText(dst, v)
	i.copiedBytes += uint64(len(out) - len(dst))
	return out, ok
}

func (i *Isolate) appendText(dst []byte, v Value) ([]byte, bool) {
	if v.tag() == lib.EJS_TAG_STRING {
		return appendString(dst, v.ptr()), true
	}
	s := Value(lib.XJS_ToString(i.tls, i.ctx, lib.TJSValue(v)))
	if s.IsException() {
		return dst, false
	}
	if s.tag() == lib.EJS_TAG_STRING {
		dst = appendString(dst, s.ptr())
		i.Free(s)
		return dst, true
	}
	defer i.Free(s)
	ok := i.withUTF8(s, func(text []byte) { dst = append(dst, text...) })
	return dst, ok
}

// withUTF8 makes the engine join and encode a string, which it may still have in pieces, and calls
// use. After false an exception is pending.
func (i *Isolate) withUTF8(s Value, use func(text []byte)) bool {
	n := i.tls.Alloc(16)
	p := lib.XJS_ToCStringLen2(i.tls, i.ctx, n, lib.TJSValue(s), 0)
	size := int(*ptrAt[lib.Tsize_t](n))
	i.tls.Free(16)
	if p == 0 {
		return false
	}
	use(bytesAt(p, size))
	lib.XJS_FreeCString(i.tls, i.ctx, p)
	return true
}

// stringLen returns the length of a string, flat or in pieces.
func stringLen(s Value) int { return int(*ptrAt[uint32](s.ptr()) & stringLength) }

// Layout of the engine's strings.
const (
	stringWide   = 1 << 31 // of the first word: 16-bit units, else Latin-1
	stringLength = stringWide - 1
	stringData   = 12
)

// appendString reads a flat string without the engine's intermediate copy.
func appendString(dst []byte, p uintptr) []byte {
	head := *ptrAt[uint32](p)
	n := int(head & stringLength)
	if head&stringWide == 0 {
		return appendLatin1(dst, bytesAt(p+stringData, n))
	}
	return appendUTF16(dst, p+stringData, n)
}

func appendLatin1(dst, src []byte) []byte {
	const beyondASCII = 0x8080808080808080
	k := 0
	for len(src)-k >= 8 && binary.NativeEndian.Uint64(src[k:])&beyondASCII == 0 {
		k += 8
	}
	for k < len(src) && src[k] < utf8.RuneSelf {
		k++
	}
	dst = append(dst, src[:k]...)
	for _, c := range src[k:] {
		dst = utf8.AppendRune(dst, rune(c))
	}
	return dst
}

func appendUTF16(dst []byte, p uintptr, n int) []byte {
	for k := 0; k < n; k++ {
		u := *ptrAt[uint16](p + uintptr(2*k))
		switch {
		case u < utf8.RuneSelf:
			dst = append(dst, byte(u))
		case u>>10 == 0xD800>>10 && k+1 < n && *ptrAt[uint16](p + uintptr(2*k+2))>>10 == 0xDC00>>10:
			k++
			low := *ptrAt[uint16](p + uintptr(2*k))
			dst = utf8.AppendRune(dst, 0x10000+rune(u-0xD800)<<10+rune(low-0xDC00))
		case u>>11 == 0xD800>>11: // utf8.AppendRune would replace it
			dst = append(dst, 0xE0|byte(u>>12), 0x80|byte(u>>6)&0xBF, 0x80|byte(u)&0xBF)
		default:
			dst = utf8.AppendRune(dst, rune(u))
		}
	}
	return dst
}

// ParseJSON implements JSON.parse; name appears in the stack of a SyntaxError.
func (i *Isolate) ParseJSON(text []byte, name string) Value {
	return i.withCheckedNames(text, func() Value { return i.parseUncheckedJSON(text, name) })
}

// ParseJSONWith is ParseJSON with a faster parser, which leaves to the engine what it reports as
// !ok.
func (i *Isolate) ParseJSONWith(try func(*Isolate, []byte) (v Value, ok bool), text []byte,
	name string) Value {
	return i.withCheckedNames(text, func() Value {
		if v, ok := try(i, text); ok {
			return v
		}
		return i.parseUncheckedJSON(text, name)
	})
}

func (i *Isolate) parseUncheckedJSON(text []byte, name string) Value {
	v := Exception
	cname := i.newCString(name)
	if cname == 0 {
		return Exception
	}
	defer i.freeBlock(cname)
	if !i.withCString(text, func(addr uintptr) {
		v = Value(lib.XJS_ParseJSON(i.tls, i.ctx, addr, lib.Tsize_t(len(text)), cname))
	}) {
		return i.ThrowOutOfMemory()
	}
	return v
}

// newCString copies text to the engine's heap; 0 means that an exception is pending.
func (i *Isolate) newCString(text string) uintptr {
	p := lib.Xjs_malloc(i.tls, i.ctx, lib.Tsize_t(len(text)+1))
	if p != 0 {
		mem := bytesAt(p, len(text)+1)
		copy(mem, text)
		mem[len(text)] = 0
	}
	return p
}

// Stringify implements JSON.stringify(v). The result is undefined for values without JSON.
func (i *Isolate) Stringify(v Value) Value {
	return Value(lib.XJS_JSONStringify(i.tls, i.ctx, lib.TJSValue(v), lib.TJSValue(Undefined),
		lib.TJSValue(Undefined)))
}
