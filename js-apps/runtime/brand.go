package runtime

import lib "modernc.org/libquickjs"

// ClassName returns the engine's name for the internal class of an object, such as "Map". Unlike
// the prototype and Symbol.toStringTag, no script can change it. A primitive has undefined.
func (i *Isolate) ClassName(v Value) Value {
	if !v.IsObject() {
		return Undefined
	}
	id := ptrAt[lib.TJSObject](i, v.ptr()).Fclass_id
	switch lib.TJSClassID(id) {
	case lib.EJS_CLASS_PROXY: // the engine calls it Object
		return i.String("Proxy")
	case lazyClassID:
		return i.String("Object")
	}
	return Value(lib.XJS_AtomToString(i.tls, i.ctx,
		ptrAt[lib.TJSClass](i, i.classAt(id)).Fclass_name))
}

// classAt returns the engine's pointer to a class.
func (i *Isolate) classAt(id uint16) uintptr {
	return ptrAt[lib.TJSRuntime](i, i.rt).Fclass_array + uintptr(id)*sizeOf[lib.TJSClass]()
}

// TracksLength reports a typed array or DataView that grows and shrinks with its buffer.
func (i *Isolate) TracksLength(v Value) bool {
	if !v.IsObject() {
		return false
	}
	obj := *ptrAt[lib.TJSObject](i, v.ptr())
	return obj.Fclass_id >= lib.EJS_CLASS_UINT8C_ARRAY && obj.Fclass_id <= lib.EJS_CLASS_DATAVIEW &&
		ptrAt[lib.TJSTypedArray](i, obj.Fu.Fopaque).Ftrack_rab != 0
}
