package runtime

import (
	"encoding/binary"
	"slices"
	"unicode/utf8"

	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/region"
)

// scratchBytes is the size of an isolate's buffer for texts that the engine gets. Longer ones get
// separate memory during the call.
const scratchBytes = 64 << 10

// scratchBuffer is that buffer, with the bytes that were used of it since the last reset.
type scratchBuffer struct {
	region.Span
	used int
}

// writeCString writes a text and a NUL.
func writeCString[T string | []byte](i *Isolate, p uintptr, text T) {
	copy(i.region.Bytes(p, len(text)), text)
	*ptrAt[byte](i, p+uintptr(len(text))) = 0
}

// toScratch returns the engine's pointer to a copy of a text that is shorter than scratchBytes.
func toScratch[T string | []byte](i *Isolate, text T) uintptr {
	i.scratch.used = max(i.scratch.used, len(text))
	writeCString(i, i.scratch.At, text)
	return i.scratch.At
}

// mapText copies a text and a NUL to a span of its own, until unmapText.
func (i *Isolate) mapText(text []byte) (span region.Span, ok bool) {
	if span, ok = i.region.Map(len(text) + 1); ok {
		i.hold(span.Size)
		writeCString(i, span.At, text)
	}
	return span, ok
}

func (i *Isolate) unmapText(span region.Span) {
	i.release(span.Size)
	i.region.Unmap(span)
}

// withCString copies text and a NUL to memory that the engine can read, and calls use.
func (i *Isolate) withCString(text []byte, use func(addr uintptr)) bool {
	if len(text) < scratchBytes {
		defer i.release(i.hold(len(text)))
		use(toScratch(i, text))
		return true
	}
	span, ok := i.mapText(text)
	if ok {
		defer i.unmapText(span)
		use(span.At)
	}
	return ok
}

// String makes a string from UTF-8 text. Surrogates encoded as three bytes become lone surrogates.
// Other invalid bytes become U+FFFD.
func (i *Isolate) String(text string) Value {
	if len(text) < scratchBytes {
		defer i.release(i.hold(len(text)))
		return Value(lib.XJS_NewStringLen(i.tls, i.ctx, toScratch(i, text), lib.Tsize_t(len(text))))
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
	if len(b) > maxUncheckedCopies && !i.requestMemory(int(i.copiedBytes)+len(b)) {
		i.ThrowOutOfMemory() // the string would be a second copy
		return "", false
	}
	return string(b), ok
}

// AppendText appends Text(v) to dst.
func (i *Isolate) AppendText(dst []byte, v Value) ([]byte, bool) {
	if v.tag() == lib.EJS_TAG_STRING {
		return i.appendFlatText(dst, v.ptr())
	}
	s := Value(lib.XJS_ToString(i.tls, i.ctx, lib.TJSValue(v)))
	if s.IsException() {
		return dst, false
	}
	defer i.Free(s)
	if s.tag() == lib.EJS_TAG_STRING {
		return i.appendFlatText(dst, s.ptr())
	}
	fits := false
	i.withUTF8(s, func(text []byte) {
		if fits = i.mayCopy(len(text)); fits {
			dst = append(dst, text...)
		} else {
			i.ThrowOutOfMemory()
		}
	})
	return dst, fits
}

// appendFlatText counts a long text before it copies it, at its exact size.
func (i *Isolate) appendFlatText(dst []byte, p uintptr) ([]byte, bool) {
	size := int(*ptrAt[uint32](i, p) & stringLength)
	if size >= scratchBytes {
		size = i.encodedSize(p)
	}
	if !i.mayCopy(size) {
		i.ThrowOutOfMemory()
		return dst, false
	}
	out := i.appendString(slices.Grow(dst, size), p)
	i.copiedBytes += uint64(max(len(out)-len(dst)-size, 0))
	return out, true
}

// encodedSize returns the size of a flat string in UTF-8. A surrogate counts as if it stood alone.
func (i *Isolate) encodedSize(p uintptr) int {
	head := *ptrAt[uint32](i, p)
	n := int(head & stringLength)
	if head&stringWide == 0 {
		return utf8Size(i.region.Bytes(p+stringData, n))
	}
	return utf8Size(sliceAt[uint16](i, p+stringData, n))
}

func utf8Size[T byte | uint16](units []T) (size int) {
	for _, u := range units {
		size += 1 + min(int(u)>>7, 1) + min(int(u)>>11, 1)
	}
	return size
}

// withUTF8 makes the engine join and encode a string, which it may still have in pieces, and calls
// use. After false an exception is pending.
func (i *Isolate) withUTF8(s Value, use func(text []byte)) bool {
	n := i.pushResults()
	p := lib.XJS_ToCStringLen2(i.tls, i.ctx, n, lib.TJSValue(s), 0)
	size := int(*ptrAt[lib.Tsize_t](i, n))
	i.popResults(n)
	if p == 0 {
		return false
	}
	views := i.region.Views()
	use(i.region.View(p, size))
	i.region.EndViews(views)
	lib.XJS_FreeCString(i.tls, i.ctx, p)
	return true
}

// stringLen returns the length of a string, flat or in pieces.
func (i *Isolate) stringLen(s Value) int { return int(*ptrAt[uint32](i, s.ptr()) & stringLength) }

// Layout of the engine's strings.
const (
	stringWide   = 1 << 31 // of the first word: 16-bit units, else Latin-1
	stringLength = stringWide - 1
	stringData   = 12
)

// appendString reads a flat string without the engine's intermediate copy.
func (i *Isolate) appendString(dst []byte, p uintptr) []byte {
	head := *ptrAt[uint32](i, p)
	n := int(head & stringLength)
	if head&stringWide == 0 {
		return appendLatin1(dst, i.region.Bytes(p+stringData, n))
	}
	return appendUTF16(dst, sliceAt[uint16](i, p+stringData, n))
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

func appendUTF16(dst []byte, units []uint16) []byte {
	for k := 0; k < len(units); k++ {
		u := units[k]
		switch {
		case u < utf8.RuneSelf:
			dst = append(dst, byte(u))
		case u>>10 == 0xD800>>10 && k+1 < len(units) && units[k+1]>>10 == 0xDC00>>10:
			k++
			low := units[k]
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
	defer i.release(i.hold(len(text)))
	p := lib.Xjs_malloc(i.tls, i.ctx, lib.Tsize_t(len(text)+1))
	if p != 0 {
		writeCString(i, p, text)
	}
	return p
}

// Stringify implements JSON.stringify(v). The result is undefined for values without JSON.
func (i *Isolate) Stringify(v Value) Value {
	return Value(lib.XJS_JSONStringify(i.tls, i.ctx, lib.TJSValue(v), lib.TJSValue(Undefined),
		lib.TJSValue(Undefined)))
}
