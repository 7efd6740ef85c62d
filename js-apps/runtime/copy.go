package runtime

import (
	"slices"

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
	from := *ptrAt[lib.TJSObject](i, template.ptr())
	shape := *ptrAt[lib.TJSShape](i, from.Fshape)
	props := uintptr(0)
	if !obj.IsException() && !slices.ContainsFunc(values, Value.IsException) {
		props = lib.Xjs_malloc(i.tls, i.ctx, valueBytes*lib.Tsize_t(shape.Fprop_size))
	}
	if props == 0 {
		for _, v := range values {
			i.Free(v)
		}
		i.Free(obj)
		return Exception
	}
	n := int(shape.Fprop_count)
	for k := copy(sliceAt[Value](i, props, n), values); k < n; k++ {
		v := *ptrAt[Value](i, from.Fprop+uintptr(k)*valueBytes)
		*ptrAt[Value](i, props+uintptr(k)*valueBytes) = v
		i.dupProperty(from.Fshape, k, v)
	}
	empty := *ptrAt[lib.TJSObject](i, obj.ptr())
	lib.Xjs_free(i.tls, i.ctx, empty.Fprop)
	// All empty objects share a shape. Its last count stays, for the next one.
	if *ptrAt[int32](i, empty.Fshape-4) > 1 {
		*ptrAt[int32](i, empty.Fshape-4)--
	}
	*ptrAt[int32](i, from.Fshape-4)++
	ptrAt[lib.TJSObject](i, obj.ptr()).Fshape = from.Fshape
	ptrAt[lib.TJSObject](i, obj.ptr()).Fprop = props
	return obj
}

// Layout of the engine's shapes. The table of hashes after the header is as long as its mask says,
// and the properties follow it. The upper bits of a property's first word are its flags.
const flagsShift = 26

var shapeBytes, propertyBytes = sizeOf[lib.TJSShape](), sizeOf[lib.TJSShapeProperty]()

// shapeProperty returns the first word of property k of a shape.
func (i *Isolate) shapeProperty(shape uintptr, k int) uint32 {
	hashes := uintptr(ptrAt[lib.TJSShape](i, shape).Fprop_hash_mask) + 1
	return *ptrAt[uint32](i, shape+shapeBytes+4*hashes+propertyBytes*uintptr(k))
}

// dupProperty adds a count to what property k of a shape holds. An accessor has the addresses of
// its getter and setter in place of a value and its tag.
func (i *Isolate) dupProperty(shape uintptr, k int, v Value) {
	if i.shapeProperty(shape, k)>>flagsShift&lib.MJS_PROP_TMASK != lib.MJS_PROP_GETSET {
		i.Dup(v)
		return
	}
	i.Dup(taggedValue(lib.EJS_TAG_OBJECT, v.Fu.Fuint641))
	if setter := uint64(v.Ftag); setter != 0 {
		i.Dup(taggedValue(lib.EJS_TAG_OBJECT, setter))
	}
}

// IsPlain reports an object without behaviour of its own: no proxy, function, wrapped value or
// the like. proto is its prototype.
func (i *Isolate) IsPlain(v, proto Value) bool {
	return i.hasClassAndProto(v, lib.EJS_CLASS_OBJECT, proto)
}

// IsArray reports an array. proto is its prototype.
func (i *Isolate) IsArray(v, proto Value) bool {
	return i.hasClassAndProto(v, lib.EJS_CLASS_ARRAY, proto)
}

func (i *Isolate) hasClassAndProto(v Value, class uint16, proto Value) bool {
	if !v.IsObject() {
		return false
	}
	obj := *ptrAt[lib.TJSObject](i, v.ptr())
	return obj.Fclass_id == class && ptrAt[lib.TJSShape](i, obj.Fshape).Fproto == proto.ptr()
}
