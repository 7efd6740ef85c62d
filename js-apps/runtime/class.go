package runtime

import (
	"unsafe"

	"modernc.org/libc"
	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/cstack"
)

// There are three classes of host objects. Lazy ones are in lazy.go.
//
// A slot object has a Go value that scripts can neither see nor change. The engine has only a
// number, and the isolate a table of the values. So a KV handle keeps its table name whatever a
// script does to its properties.
//
// An exotic object has a property for every name. A function in its slot makes the property at each
// access.

// classID numbers are the same for all isolates of the process.
var (
	slotClassID   = newClassID()
	exoticClassID = newClassID()
)

func newClassID() lib.TJSClassID {
	tls := cstack.New()
	defer cstack.Close(tls)
	return lib.XJS_NewClassID(tls, static.alloc(8))
}

var slotClassDef = func() uintptr {
	p := static.alloc(40)
	*ptrAt[lib.TJSClassDef](p) = lib.TJSClassDef{
		Fclass_name: static.allocCString("Object"),
		Ffinalizer:  funcPointer(engineFreeSlot),
	}
	return p
}()

var exoticClassDef = func() uintptr {
	m := static.alloc(88)
	*ptrAt[lib.TJSClassExoticMethods](m) =
		lib.TJSClassExoticMethods{Fget_own_property: funcPointer(engineExoticGet)}
	p := static.alloc(40)
	*ptrAt[lib.TJSClassDef](p) = lib.TJSClassDef{
		Fclass_name: static.allocCString("Object"),
		Ffinalizer:  funcPointer(engineFreeSlot),
		Fexotic:     m,
	}
	return p
}()

func (i *Isolate) registerClasses() error {
	if lib.XJS_NewClass(i.tls, i.rt, slotClassID, slotClassDef) < 0 ||
		lib.XJS_NewClass(i.tls, i.rt, lazyClassID, slotClassDef) < 0 ||
		lib.XJS_NewClass(i.tls, i.rt, exoticClassID, exoticClassDef) < 0 {
		return ErrNoMemory
	}
	return nil
}

// slotTable has the values of slot objects. The engine's opaque value is the index plus one.
type slotTable struct {
	values      []any
	free        []int
	baselineLen int
}

func (s *slotTable) allocSlot(v any) int {
	if n := len(s.free); n > 0 {
		k := s.free[n-1]
		s.free = s.free[:n-1]
		s.values[k] = v
		return k
	}
	s.values = append(s.values, v)
	return len(s.values) - 1
}

// freeSlot frees a slot. Slots of the baseline stay, since a reset restores their objects.
func (s *slotTable) freeSlot(k int) {
	if k < s.baselineLen {
		return
	}
	s.values[k] = nil
	s.free = append(s.free, k)
}

// saveBaseline retains the present slots: freeSlot leaves them alone.
func (s *slotTable) saveBaseline() { s.baselineLen, s.free = len(s.values), nil }

// resetToBaseline drops the slots that were made after saveBaseline.
func (s *slotTable) resetToBaseline() {
	clear(s.values[s.baselineLen:])
	s.values = s.values[:s.baselineLen]
	s.free = s.free[:0]
}

// NewSlot makes an object without a prototype that has v in its slot.
func (i *Isolate) NewSlot(v any) Value {
	return i.attachSlot(Value(lib.XJS_NewObjectProtoClass(i.tls, i.ctx,
		lib.TJSValue(Null), slotClassID)), v)
}

func (i *Isolate) attachSlot(obj Value, v any) Value {
	if !obj.IsException() {
		*opaquePtr(obj) = uintptr(i.slots.allocSlot(v) + 1)
	}
	return obj
}

// Slot returns the value in an object from NewSlot.
func (i *Isolate) Slot(obj Value) (any, bool) { return i.slotValue(obj, slotClassID) }

func (i *Isolate) slotValue(obj Value, class lib.TJSClassID) (any, bool) {
	if !obj.IsObject() || uint32(ptrAt[lib.TJSObject](obj.ptr()).Fclass_id) != class {
		return nil, false
	}
	p := *opaquePtr(obj)
	if p == 0 {
		return nil, false
	}
	return i.slots.values[p-1], true
}

// opaquePtr returns the engine's number in an object of a host class.
func opaquePtr(obj Value) *uintptr {
	return ptrAt[uintptr](obj.ptr() + unsafe.Offsetof(lib.TJSObject{}.Fu))
}

// engineFreeSlot is called when an object with a slot is freed.
func engineFreeSlot(_ *libc.TLS, rt uintptr, obj lib.TJSValue) {
	if p := *opaquePtr(Value(obj)); p != 0 {
		isolateAt(ptrAt[lib.TJSRuntime](rt).Fuser_opaque).slots.freeSlot(int(p - 1))
	}
}

// GetFunc makes the property of an exotic object.
type GetFunc func(name string) Value

// NewExotic makes an object whose properties come from get. They are not enumerable, writable or
// configurable, and are made anew at each access.
func (i *Isolate) NewExotic(get GetFunc) Value {
	return i.attachSlot(Value(lib.XJS_NewObjectProtoClass(i.tls, i.ctx, lib.TJSValue(Null),
		exoticClassID)), get)
}

// engineExoticGet returns 1 and a descriptor, 0 for "no such property" or -1 with an exception. The
// engine passes no descriptor when it only asks whether the property exists.
func engineExoticGet(_ *libc.TLS, ctx, desc uintptr, obj lib.TJSValue, atom lib.TJSAtom) int32 {
	i := contextIsolate(ctx)
	get, ok := i.slotValue(Value(obj), exoticClassID)
	if !ok {
		return 0
	}
	if desc == 0 {
		return 1
	}
	outer := i.copiedBytes
	name, ok := i.atomText(atom)
	i.copiedBytes = outer // get runs no script
	if !ok {
		return -1
	}
	v := get.(GetFunc)(name)
	if v.IsException() {
		return -1
	}
	*ptrAt[lib.TJSPropertyDescriptor](desc) = lib.TJSPropertyDescriptor{
		Fvalue:  lib.TJSValue(v),
		Fgetter: lib.TJSValue(Undefined),
		Fsetter: lib.TJSValue(Undefined),
	}
	return 1
}
