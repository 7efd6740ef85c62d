package runtime

import (
	_ "unsafe" // for go:linkname

	"modernc.org/libc"
	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/region"
)

// A lazy object is an ordinary one with a property whose value is made at its first use. To a
// script that is a data property like any other: the engine makes its own built-in functions in the
// same way. It has no interface for this, so the function that makes those is replaced by one that
// also knows the host's.

// lazyEntries has an entry of a function list for each name from NewLazyName. It only grows during
// package initialisation.
var lazyEntries []uintptr

// LazyName is the name of a lazy property.
type LazyName int

// lazyMagic marks the entries of the host. The engine's own texts have 0.
const lazyMagic = -1

// NewLazyName registers the name of a lazy property. Call it only during package initialisation.
func NewLazyName(text string) LazyName {
	entry := region.Constant(lib.TJSCFunctionListEntry{
		Fname: region.ConstantText(text), Fprop_flags: Plain, Fdef_type: lib.MJS_DEF_PROP_STRING,
		Fmagic: lazyMagic,
	})
	lazyEntries = append(lazyEntries, entry)
	return LazyName(len(lazyEntries) - 1)
}

// LazyValue makes the value of a lazy property.
type LazyValue interface {
	// MakeValue is called at most once. It must run no script. After an exception the property is
	// undefined, so the script must not go on.
	MakeValue(*Isolate) Value
}

// NewLazyObject returns {} with the given prototype. DefineLazy adds the property that v makes.
func (i *Isolate) NewLazyObject(proto Value, v LazyValue) Value {
	return i.attachSlot(Value(lib.XJS_NewObjectProtoClass(i.tls, i.ctx, lib.TJSValue(proto),
		lazyClassID)), v)
}

// DefineLazy adds the lazy property to an object from NewLazyObject, with the flags of an
// assignment. The object must not have it yet. After false an exception is pending.
func (i *Isolate) DefineLazy(obj Value, name LazyName) bool {
	return !obj.IsException() &&
		lib.XJS_SetPropertyFunctionList(i.tls, i.ctx, lib.TJSValue(obj), lazyEntries[name], 1) == 0
}

// autoInitFuncs has the engine's functions that make a property at its first use.
//
//go:linkname autoInitFuncs modernc.org/libquickjs._js_autoinit_func_table
var autoInitFuncs [3]uintptr

type autoInitFunc = func(tls *libc.TLS, ctx, obj uintptr, name lib.TJSAtom,
	entry uintptr) lib.TJSValue

// makeBuiltIn is the engine's own function for the entries of function lists.
var makeBuiltIn autoInitFunc

func init() {
	own := &autoInitFuncs[lib.EJS_AUTOINIT_ID_PROP]
	if *own == 0 {
		panic("the JavaScript engine has no table _js_autoinit_func_table")
	}
	makeBuiltIn = region.Func[autoInitFunc](*own)
	*own = region.FuncPointer(engineMakeProperty)
}

// engineMakeProperty is called at the first use of a property from a function list.
func engineMakeProperty(tls *libc.TLS, ctx, obj uintptr, name lib.TJSAtom,
	entry uintptr) lib.TJSValue {
	i := isolateOf(tls)
	e := *ptrAt[lib.TJSCFunctionListEntry](i, entry)
	if e.Fdef_type != lib.MJS_DEF_PROP_STRING || e.Fmagic != lazyMagic {
		return makeBuiltIn(tls, ctx, obj, name, entry)
	}
	v, _ := i.slotValue(taggedValue(lib.EJS_TAG_OBJECT, uint64(obj)), lazyClassID)
	return lib.TJSValue(v.(LazyValue).MakeValue(i))
}
