package runtime

import (
	"modernc.org/libc"
	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/region"
)

var (
	freeBufferPointer  = region.FuncPointer(engineFreeBuffer)
	allocSharedPointer = region.FuncPointer(engineAllocShared)
	freeSharedPointer  = region.FuncPointer(engineFreeShared)
)

// engineFreeBuffer is called when an ArrayBuffer made here is freed.
func engineFreeBuffer(tls *libc.TLS, rt, _, p uintptr) { lib.Xjs_free_rt(tls, rt, p) }

// Without these functions the engine allocates only the first length of a SharedArrayBuffer, and
// grow then opens the memory behind it. With them it allocates the largest length at once.
func (i *Isolate) allocateSharedBuffers() {
	ptrAt[lib.TJSRuntime](i, i.rt).Fsab_funcs = lib.TJSSharedArrayBufferFunctions{
		Fsab_alloc: allocSharedPointer, Fsab_free: freeSharedPointer,
		Fsab_opaque: i.ctx,
	}
}

func engineAllocShared(tls *libc.TLS, ctx uintptr, size lib.Tsize_t) uintptr {
	return lib.Xjs_malloc(tls, ctx, size)
}

func engineFreeShared(tls *libc.TLS, ctx, p uintptr) { lib.Xjs_free(tls, ctx, p) }

// NewBuffer makes an ArrayBuffer with a copy of data.
func (i *Isolate) NewBuffer(data []byte) Value {
	defer i.release(i.hold(len(data)))
	p := lib.Xjs_malloc(i.tls, i.ctx, lib.Tsize_t(max(len(data), 1)))
	if p == 0 {
		return Exception
	}
	copy(i.region.Bytes(p, len(data)), data)
	v := Value(lib.XJS_NewArrayBuffer(i.tls, i.ctx, p, lib.Tsize_t(len(data)),
		freeBufferPointer, 0, 0))
	if v.IsException() {
		lib.Xjs_free(i.tls, i.ctx, p)
	}
	return v
}

// Buffer returns the memory of an ArrayBuffer or SharedArrayBuffer. It is a region.View, which ends
// with the host function or the Run, and is valid until the script runs again.
// If !ok, no exception is pending.
func (i *Isolate) Buffer(v Value) (data []byte, ok bool) {
	if !v.IsObject() {
		return nil, false
	}
	switch class := ptrAt[lib.TJSObject](i, v.ptr()).Fclass_id; class {
	case lib.EJS_CLASS_ARRAY_BUFFER, lib.EJS_CLASS_SHARED_ARRAY_BUFFER:
	default:
		return nil, false
	}
	n := i.pushResults()
	defer i.popResults(n)
	p := lib.XJS_GetArrayBuffer(i.tls, i.ctx, n, lib.TJSValue(v))
	size := int(*ptrAt[lib.Tsize_t](i, n))
	if p == 0 {
		if size == 0 { // detached, which throws
			i.DropException()
		}
		return nil, false
	}
	if !i.mayCopy(size) {
		return nil, false
	}
	return i.region.View(p, size), true
}

// Bytes returns the memory of an ArrayBuffer, or the part that a typed array or DataView shows now.
// It is empty if the buffer is detached or has become too short for the view, and a view like that
// of Buffer. For other values, and if the Meter has no room for a copy, ok is false.
func (i *Isolate) Bytes(v Value) (data []byte, ok bool) {
	if data, ok = i.bytesOf(v); !i.mayCopy(len(data)) {
		return nil, false
	}
	return data, ok
}

func (i *Isolate) bytesOf(v Value) (data []byte, ok bool) {
	if !v.IsObject() {
		return nil, false
	}
	obj := *ptrAt[lib.TJSObject](i, v.ptr())
	switch class := obj.Fclass_id; {
	case class == lib.EJS_CLASS_ARRAY_BUFFER, class == lib.EJS_CLASS_SHARED_ARRAY_BUFFER:
		return i.bufferBytes(obj), true
	case class == lib.EJS_CLASS_DATAVIEW:
		return i.viewBytes(obj, 0), true
	case class >= lib.EJS_CLASS_UINT8C_ARRAY && class <= lib.EJS_CLASS_FLOAT64_ARRAY:
		return i.viewBytes(obj, elementShift[class]), true
	}
	return nil, false
}

// elementShift is the binary logarithm of the size of an element, by the class of a typed array.
var elementShift = [lib.EJS_CLASS_FLOAT64_ARRAY + 1]uint{
	lib.EJS_CLASS_INT16_ARRAY: 1, lib.EJS_CLASS_UINT16_ARRAY: 1, lib.EJS_CLASS_FLOAT16_ARRAY: 1,
	lib.EJS_CLASS_INT32_ARRAY: 2, lib.EJS_CLASS_UINT32_ARRAY: 2, lib.EJS_CLASS_FLOAT32_ARRAY: 2,
	lib.EJS_CLASS_BIG_INT64_ARRAY: 3, lib.EJS_CLASS_BIG_UINT64_ARRAY: 3,
	lib.EJS_CLASS_FLOAT64_ARRAY: 3,
}

func (i *Isolate) bufferBytes(obj lib.TJSObject) []byte {
	b := *ptrAt[lib.TJSArrayBuffer](i, obj.Fu.Fopaque)
	if b.Fdetached != 0 || b.Fbyte_length == 0 {
		return nil
	}
	return i.region.View(b.Fdata, int(b.Fbyte_length))
}

// viewBytes does not use the engine's own function: for a view that tracks the length of its
// buffer, that gives the length at the time when the view was made.
func (i *Isolate) viewBytes(obj lib.TJSObject, shift uint) []byte {
	v := *ptrAt[lib.TJSTypedArray](i, obj.Fu.Fopaque)
	whole := i.bufferBytes(*ptrAt[lib.TJSObject](i, v.Fbuffer))
	offset, size := int(v.Foffset), int(v.Flength)
	if v.Ftrack_rab != 0 {
		size = (len(whole) - offset) >> shift << shift
	}
	if size < 0 || offset+size > len(whole) {
		return nil
	}
	return whole[offset : offset+size]
}
