package runtime

import (
	"slices"
	"unsafe"

	lib "modernc.org/libquickjs"
)

// Copy makes an object with the properties of template, in the same order. The first ones get
// values, which Copy takes over, and the others the values that they have in template. The engine
// adds a property to an object by comparing it with all that it has. Here all come at once.
//
// template is a plain object of the host, to which scripts have no access.
func (i *Isolate) Copy(template Value, values ...Value) Value {
	return i.copyShape(i.NewObject(), template, values)
}

// CopySlot is like Copy for a template from NewSlot. The new object has v in its slot.
func (i *Isolate) CopySlot(template Value, v any, values ...Value) Value {
	return i.copyShape(i.NewSlot(v), template, values)
}

// copyShape gives an empty object the properties of template.
func (i *Isolate) copyShape(obj, template Value, values []Value) Value {
	from := ptrAt[lib.TJSObject](template.ptr())
	shape := ptrAt[lib.TJSShape](from.Fshape)
	props := uintptr(0)
	if !obj.IsException() && !slices.ContainsFunc(values, Value.IsException) {
		props = lib.Xjs_malloc(i.tls, i.ctx, propertyBytes*lib.Tsize_t(shape.Fprop_size))
	}
	if props == 0 {
		for _, v := range values {
			i.Free(v)
		}
		i.Free(obj)
		return Exception
	}
	n := int(shape.Fprop_count)
	own, all := unsafe.Slice(ptrAt[Value](from.Fprop), n), unsafe.Slice(ptrAt[Value](props), n)
	for k := copy(all, values); k < n; k++ {
		all[k] = own[k]
		dupProperty(from.Fshape, k, own[k])
	}
	to := ptrAt[lib.TJSObject](obj.ptr())
	lib.Xjs_free(i.tls, i.ctx, to.Fprop)
	// All empty objects share a shape. Its last count stays, for the next one.
	if count := ptrAt[int32](to.Fshape - 4); *count > 1 {
		*count--
	}
	*ptrAt[int32](from.Fshape - 4)++
	to.Fshape, to.Fprop = from.Fshape, props
	return obj
}

// Layout of the engine's shapes. The table of hashes after the header is as long as its mask says,
// and the properties follow it. The upper bits of a property's first word are its flags.
const (
	propertyBytes = lib.Tsize_t(unsafe.Sizeof(lib.TJSProperty{}))
	shapeBytes    = unsafe.Sizeof(lib.TJSShape{})
	flagsShift    = 26
)

// shapeProperty returns the first word of property k of a shape.
func shapeProperty(shape uintptr, k int) *uint32 {
	hashes := uintptr(ptrAt[lib.TJSShape](shape).Fprop_hash_mask) + 1
	const propertyBytes = unsafe.Sizeof(lib.TJSShapeProperty{})
	return ptrAt[uint32](shape + shapeBytes + 4*hashes + propertyBytes*uintptr(k))
}

// dupProperty adds a count to what property k of a shape holds. An accessor has the addresses of
// its getter and setter in place of a value and its tag.
func dupProperty(shape uintptr, k int, v Value) {
	if *shapeProperty(shape, k)>>flagsShift&lib.MJS_PROP_TMASK != lib.MJS_PROP_GETSET {
		Dup(v)
		return
	}
	Dup(taggedValue(lib.EJS_TAG_OBJECT, v.Fu.Fuint641))
	if setter := uint64(v.Ftag); setter != 0 {
		Dup(taggedValue(lib.EJS_TAG_OBJECT, setter))
	}
}

// IsPlain reports an object without behaviour of its own: no proxy, function, wrapped value or
// the like. proto is its prototype.
func (v Value) IsPlain(proto Value) bool { return v.hasClassAndProto(lib.EJS_CLASS_OBJECT, proto) }

// IsArray reports an array. proto is its prototype.
func (v Value) IsArray(proto Value) bool { return v.hasClassAndProto(lib.EJS_CLASS_ARRAY, proto) }

func (v Value) hasClassAndProto(class uint16, proto Value) bool {
	if !v.IsObject() {
		return false
	}
	obj := ptrAt[lib.TJSObject](v.ptr())
	return obj.Fclass_id == class && ptrAt[lib.TJSShape](obj.Fshape).Fproto == proto.ptr()
}
