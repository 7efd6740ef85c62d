package runtime

import (
	lib "modernc.org/libquickjs"
)

// Name is a property name that is registered before the first isolate is made. Each isolate has its
// atom, so using it needs no look-up.
type Name uint16

// names has every Name, and nameByText finds one by its text. They only grow during package
// initialisation.
var (
	names      []string
	nameByText = map[string]Name{}
)

// NewName registers a property name. Call it only during package initialisation.
func NewName(text string) Name {
	names = append(names, text)
	nameByText[text] = Name(len(names) - 1)
	return nameByText[text]
}

// String returns the text of the name.
func (n Name) String() string { return names[n] }

func (i *Isolate) internNames() {
	i.atoms = make([]lib.TJSAtom, len(names))
	for k, text := range names {
		i.atoms[k] = lib.XJS_NewAtomLen(i.tls, i.ctx, toScratch(i, text), lib.Tsize_t(len(text)))
	}
}

// newAtom returns the atom of a text; the caller frees it.
func (i *Isolate) newAtom(text string) lib.TJSAtom {
	var atom lib.TJSAtom
	i.withCString([]byte(text), func(addr uintptr) {
		atom = lib.XJS_NewAtomLen(i.tls, i.ctx, addr, lib.Tsize_t(len(text)))
	})
	return atom
}

// Flags of a property.
const (
	Configurable = lib.MJS_PROP_CONFIGURABLE
	Writable     = lib.MJS_PROP_WRITABLE
	Enumerable   = lib.MJS_PROP_ENUMERABLE
	// Plain has the flags of a property made by an assignment.
	Plain = lib.MJS_PROP_C_W_E
	// OrThrow makes it a TypeError if the object refuses the property.
	OrThrow = lib.MJS_PROP_THROW
)

// NewObject returns {}.
func (i *Isolate) NewObject() Value { return Value(lib.XJS_NewObject(i.tls, i.ctx)) }

// NewArray returns [].
func (i *Isolate) NewArray() Value { return Value(lib.XJS_NewArray(i.tls, i.ctx)) }

// Global returns the global object.
func (i *Isolate) Global() Value { return Value(lib.XJS_GetGlobalObject(i.tls, i.ctx)) }

// Get reads a property; the result is Exception if a getter threw.
func (i *Isolate) Get(obj Value, name Name) Value {
	return Value(lib.XJS_GetPropertyInternal(i.tls, i.ctx, lib.TJSValue(obj), i.atoms[name],
		lib.TJSValue(obj), 0))
}

// GetText reads a property whose name is not registered.
func (i *Isolate) GetText(obj Value, name string) Value {
	atom := i.newAtom(name)
	if atom == lib.MJS_ATOM_NULL {
		return Exception
	}
	defer i.freeAtom(atom)
	return Value(lib.XJS_GetPropertyInternal(i.tls, i.ctx, lib.TJSValue(obj), atom,
		lib.TJSValue(obj), 0))
}

// HasText reports whether a property exists. A trap that throws counts as no.
func (i *Isolate) HasText(obj Value, name string) bool {
	atom := i.newAtom(name)
	if atom == lib.MJS_ATOM_NULL {
		i.DropException()
		return false
	}
	defer i.freeAtom(atom)
	n := lib.XJS_HasProperty(i.tls, i.ctx, lib.TJSValue(obj), atom)
	if n < 0 {
		i.DropException()
	}
	return n > 0
}

// Define makes an own property and takes v over. It returns false only when an exception is
// pending.
func (i *Isolate) Define(obj Value, name Name, v Value, flags int32) bool {
	return i.defineProperty(obj, i.atoms[name], v, flags)
}

// Set is like Define, with the flags of an assignment.
func (i *Isolate) Set(obj Value, name Name, v Value) bool {
	return i.defineProperty(obj, i.atoms[name], v, Plain)
}

// SetText defines a property whose name comes from outside, and takes v over. It costs less for
// registered names. Like an assignment, "__proto__" sets the prototype.
func (i *Isolate) SetText(obj Value, name string, v Value) bool {
	if n, ok := nameByText[name]; ok && name != "__proto__" {
		return i.Set(obj, n, v)
	}
	if i.failedBefore(obj, v) {
		return false
	}
	atom := i.newAtom(name)
	if atom == lib.MJS_ATOM_NULL {
		i.Free(v)
		return false
	}
	defer i.freeAtom(atom)
	if name == "__proto__" {
		return lib.XSetProperty(i.tls, i.ctx, lib.TJSValue(obj), atom, lib.TJSValue(v)) >= 0
	}
	return i.defineProperty(obj, atom, v, Plain)
}

func (i *Isolate) defineProperty(obj Value, atom lib.TJSAtom, v Value, flags int32) bool {
	if i.failedBefore(obj, v) {
		return false
	}
	return lib.XJS_DefinePropertyValue(i.tls, i.ctx, lib.TJSValue(obj), atom,
		lib.TJSValue(v), flags) >= 0
}

// failedBefore reports whether making an object, or a value for it, has failed, and then frees the
// value. The engine would replace that exception by "not an object".
func (i *Isolate) failedBefore(obj, v Value) bool {
	if obj.IsException() {
		i.Free(v)
	}
	return obj.IsException() || v.IsException()
}

// Append stores v at index n of an array and takes it over.
func (i *Isolate) Append(array Value, n int, v Value) bool {
	if i.failedBefore(array, v) {
		return false
	}
	return lib.XJS_DefinePropertyValueUint32(i.tls, i.ctx, lib.TJSValue(array), uint32(n),
		lib.TJSValue(v), Plain) >= 0
}

// DefineGetter makes an accessor without a setter and takes getter over.
func (i *Isolate) DefineGetter(obj Value, name Name, getter Value, flags int32) bool {
	return i.DefineAccessor(obj, name, getter, Undefined, flags)
}

// DefineAccessor makes an accessor, and takes both functions over. setter must not be Exception.
func (i *Isolate) DefineAccessor(obj Value, name Name, getter, setter Value, flags int32) bool {
	if i.failedBefore(obj, getter) {
		i.Free(setter)
		return false
	}
	return lib.XJS_DefinePropertyGetSet(i.tls, i.ctx, lib.TJSValue(obj), i.atoms[name],
		lib.TJSValue(getter), lib.TJSValue(setter), flags) >= 0
}

// Index reads an element.
func (i *Isolate) Index(array Value, n int) Value {
	return Value(lib.XJS_GetPropertyUint32(i.tls, i.ctx, lib.TJSValue(array), uint32(n)))
}

// ForEachProperty calls visit for the own enumerable properties with string names, in order, until
// it returns false. visit must free the value, which is Exception if reading it threw. Each returns
// false when an exception is pending.
func (i *Isolate) ForEachProperty(obj Value, visit func(name string, v Value) bool) bool {
	out := i.pushResults()
	defer i.popResults(out)
	const which = lib.MJS_GPN_STRING_MASK | lib.MJS_GPN_ENUM_ONLY
	if lib.XJS_GetOwnPropertyNames(i.tls, i.ctx, out, out+8, lib.TJSValue(obj), which) < 0 {
		return false
	}
	tab, n := *ptrAt[uintptr](i, out), *ptrAt[uint32](i, out+8)
	defer func() {
		if !i.IsDead() {
			lib.XJS_FreePropertyEnum(i.tls, i.ctx, tab, n)
		}
	}()
	for k := range int(n) { // each call of the engine counts towards a test of the time
		atom := sliceAt[lib.TJSPropertyEnum](i, tab, int(n))[k].Fatom
		name, ok := i.atomText(atom)
		if !ok {
			return false
		}
		v := Value(lib.XJS_GetPropertyInternal(i.tls, i.ctx, lib.TJSValue(obj), atom,
			lib.TJSValue(obj), 0))
		if !visit(name, v) {
			return true
		}
	}
	return true
}

func (i *Isolate) atomText(atom lib.TJSAtom) (string, bool) {
	s := Value(lib.XJS_AtomToString(i.tls, i.ctx, atom))
	if s.IsException() {
		return "", false
	}
	defer i.Free(s)
	return i.Text(s)
}

// Call calls fn. Arguments stay the caller's.
func (i *Isolate) Call(fn, this Value, args ...Value) Value {
	argv := i.pushValues(args)
	defer i.region.PopFrame(argv)
	return Value(lib.XJS_Call(i.tls, i.ctx, lib.TJSValue(fn), lib.TJSValue(this),
		int32(len(args)), argv.At))
}

// maxRetainedValues is the number of values that Retain can store.
const maxRetainedValues = 24

// Retain stores a value for the host, which scripts cannot access, and takes it over. It is for
// values made with the isolate: they are part of the baseline.
func (i *Isolate) Retain(n int, v Value) bool {
	i.retained[n] = v
	return !v.IsException()
}

// Retained returns a value stored by Retain; the count stays with the isolate.
func (i *Isolate) Retained(n int) Value { return i.retained[n] }
