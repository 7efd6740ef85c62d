package runtime

import (
	"unsafe"

	lib "modernc.org/libquickjs"
)

// ClassName returns the engine's name for the internal class of an object, such as "Map". Unlike
// the prototype and Symbol.toStringTag, no script can change it. A primitive has undefined.
func (i *Isolate) ClassName(v Value) Value {
	if !v.IsObject() {
		return Undefined
	}
	id := ptrAt[lib.TJSObject](v.ptr()).Fclass_id
	switch lib.TJSClassID(id) {
	case lib.EJS_CLASS_PROXY: // the engine calls it Object
		return i.String("Proxy")
	case lazyClassID:
		return i.String("Object")
	}
	rt := ptrAt[lib.TJSRuntime](i.rt)
	classes := unsafe.Slice(ptrAt[lib.TJSClass](rt.Fclass_array), rt.Fclass_count)
	return Value(lib.XJS_AtomToString(i.tls, i.ctx, classes[id].Fclass_name))
}

// TracksLength reports a typed array or DataView that grows and shrinks with its buffer.
func (v Value) TracksLength() bool {
	if !v.IsObject() {
		return false
	}
	obj := ptrAt[lib.TJSObject](v.ptr())
	return obj.Fclass_id >= lib.EJS_CLASS_UINT8C_ARRAY && obj.Fclass_id <= lib.EJS_CLASS_DATAVIEW &&
		ptrAt[lib.TJSTypedArray](obj.Fu.Fopaque).Ftrack_rab != 0
}
