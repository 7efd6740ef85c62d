package runtime

import (
	"modernc.org/libc"
	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/region"
)

// There are three classes of host objects. Lazy ones are in lazy.go.
//
// A slot object has a Go value that scripts can neither see nor change. The engine has only a
// number, and the isolate a table of the values. So a KV handle keeps its table name whatever a
// script does to its properties.
//
// An exotic object has a property for every name. A function in its slot makes the property at each
// access.

// The host's classes follow the engine's own.
const (
	slotClassID lib.TJSClassID = lib.EJS_CLASS_INIT_COUNT + iota
	exoticClassID
	lazyClassID
)

var (
	className       = region.ConstantText("Object")
	freeSlotPointer = region.FuncPointer(engineFreeSlot)

	slotClassDef = region.Constant(lib.TJSClassDef{
		Fclass_name: className, Ffinalizer: freeSlotPointer,
	})
	exoticClassDef = region.Constant(lib.TJSClassDef{
		Fclass_name: className, Ffinalizer: freeSlotPointer,
		Fexotic: region.Constant(lib.TJSClassExoticMethods{
			Fget_own_property: region.FuncPointer(engineExoticGet),
		}),
	})
)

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
	if len(s.free) == len(s.values) { // a slot was freed twice
		panic(region.Damaged)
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

// minObjectBytes is less than an object takes of the arena.
const minObjectBytes = 64

func (i *Isolate) attachSlot(obj Value, v any) Value {
	if !obj.IsException() {
		slot := i.slots.allocSlot(v)
		if slot > i.arena.mapped/minObjectBytes { // objects were lost without their finalizer
			i.region.Halt(region.Damaged)
		}
		*ptrAt[uintptr](i, obj.ptr()+unionOffset) = uintptr(slot + 1)
	}
	return obj
}

// Slot returns the value in an object from NewSlot.
func (i *Isolate) Slot(obj Value) (any, bool) { return i.slotValue(obj, slotClassID) }

func (i *Isolate) slotValue(obj Value, class lib.TJSClassID) (any, bool) {
	if !obj.IsObject() || uint32(ptrAt[lib.TJSObject](i, obj.ptr()).Fclass_id) != class {
		return nil, false
	}
	p := i.opaque(obj)
	if p == 0 {
		return nil, false
	}
	return i.slots.values[p-1], true
}

// opaque returns the first word of an object's union. For a class of the host, that is its slot.
func (i *Isolate) opaque(obj Value) uintptr { return *ptrAt[uintptr](i, obj.ptr()+unionOffset) }

// engineFreeSlot is called when an object with a slot is freed.
func engineFreeSlot(tls *libc.TLS, _ uintptr, obj lib.TJSValue) {
	i := isolateOf(tls)
	if p := i.opaque(Value(obj)); p != 0 {
		i.slots.freeSlot(int(p - 1))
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
func engineExoticGet(tls *libc.TLS, _, desc uintptr, obj lib.TJSValue, atom lib.TJSAtom) int32 {
	i := isolateOf(tls)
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
	defer i.release(i.hold(len(name)))
	v := get.(GetFunc)(name)
	if v.IsException() {
		return -1
	}
	*ptrAt[lib.TJSPropertyDescriptor](i, desc) = lib.TJSPropertyDescriptor{
		Fvalue:  lib.TJSValue(v),
		Fgetter: lib.TJSValue(Undefined),
		Fsetter: lib.TJSValue(Undefined),
	}
	return 1
}
