package runtime

import (
	_ "unsafe" // for go:linkname

	"modernc.org/libc"
	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/region"
)

// Some built-in functions get a check that QuickJS lacks. They are replaced in the engine's lists,
// from which each isolate makes its function objects.

//go:linkname helperFuncs modernc.org/libquickjs._js_iterator_helper_proto_funcs
var helperFuncs [3]lib.TJSCFunctionListEntry

//go:linkname wrapFuncs modernc.org/libquickjs._js_iterator_wrap_proto_funcs
var wrapFuncs [2]lib.TJSCFunctionListEntry

//go:linkname concatFuncs modernc.org/libquickjs._js_iterator_concat_proto_funcs
var concatFuncs [3]lib.TJSCFunctionListEntry

//go:linkname functionFuncs modernc.org/libquickjs._js_function_proto_funcs
var functionFuncs [8]lib.TJSCFunctionListEntry

//go:linkname proxyFuncs modernc.org/libquickjs._js_proxy_funcs
var proxyFuncs [1]lib.TJSCFunctionListEntry

//go:linkname newProxy modernc.org/libquickjs._js_proxy_constructor
func newProxy(tls *libc.TLS, ctx uintptr, this lib.TJSValue, argc int32, argv uintptr) lib.TJSValue

//go:linkname jsonFuncs modernc.org/libquickjs._js_json_funcs
var jsonFuncs [5]lib.TJSCFunctionListEntry

type (
	nativeFunc = func(tls *libc.TLS, ctx uintptr, this lib.TJSValue, argc int32,
		argv uintptr) lib.TJSValue
	iteratorFunc = func(tls *libc.TLS, ctx uintptr, this lib.TJSValue, argc int32,
		argv, done uintptr, magic int32) lib.TJSValue
)

func init() {
	replaceNative(helperFuncs[:], "next", withStackCheck)
	replaceNative(helperFuncs[:], "return", withStackCheck)
	replaceNative(wrapFuncs[:], "next", withStackCheck)
	replaceNative(wrapFuncs[:], "return", withStackCheck)
	replaceNative(concatFuncs[:], "next", withStackCheck)
	replaceNative(functionFuncs[:], "bind", withBoundedThis)
	replaceNative(proxyFuncs[:], "revocable", withBoundedTarget)
	replaceNative(jsonFuncs[:], "parse", withNameCheck)
}

// replaceNative replaces a function in a list by what wrap makes of it.
func replaceNative[F nativeFunc | iteratorFunc](list []lib.TJSCFunctionListEntry, name string,
	wrap func(F) F) {
	for k := range list {
		if list[k].Fname == 0 || region.ReadConstantText(list[k].Fname) != name {
			continue
		}
		pointer := &list[k].Fu.Ffunc1.Fcfunc.Fgeneric
		*pointer = region.FuncPointer(wrap(region.Func[F](*pointer)))
		return
	}
	panic("the JavaScript engine has no built-in function " + name + " in the expected list")
}

var boundedProxy = region.FuncPointer(withBoundedTarget(newProxy))

// replaceProxy replaces the function of the constructor Proxy, which is in no list.
func (i *Isolate) replaceProxy() {
	global := Value(ptrAt[lib.TJSContext](i, i.ctx).Fglobal_obj)
	proxy := Value(lib.XJS_GetPropertyInternal(i.tls, i.ctx, lib.TJSValue(global),
		lib.TJSAtom(lib.EJS_ATOM_Proxy), lib.TJSValue(global), 0))
	defer i.Free(proxy)
	const realmBytes = 8 // they precede the function
	*ptrAt[uintptr](i, proxy.ptr()+unionOffset+realmBytes) = boundedProxy
}

// withBoundedThis is for bind, and withBoundedTarget for proxies. instanceof and the search for a
// function's realm follow a chain of those without a check of the stack. So no chain may become
// longer than any stack, which could not call it anyway.
func withBoundedThis(bind nativeFunc) nativeFunc {
	return func(tls *libc.TLS, ctx uintptr, this lib.TJSValue, argc int32,
		argv uintptr) lib.TJSValue {
		i := isolateOf(tls)
		if i.isChainFull(Value(this)) {
			return i.throwOverflow()
		}
		return bind(tls, ctx, this, argc, argv)
	}
}

func withBoundedTarget(makeProxy nativeFunc) nativeFunc {
	return func(tls *libc.TLS, ctx uintptr, this lib.TJSValue, argc int32,
		argv uintptr) lib.TJSValue {
		i := isolateOf(tls)
		if i.isChainFull(*ptrAt[Value](i, argv)) { // the engine pads the arguments
			return i.throwOverflow()
		}
		return makeProxy(tls, ctx, this, argc, argv)
	}
}

// isChainFull reports whether f begins with maxFrames bound functions and proxies of functions.
func (i *Isolate) isChainFull(f Value) bool {
	for range maxFrames {
		if !f.IsObject() {
			return false
		}
		switch class := ptrAt[lib.TJSObject](i, f.ptr()).Fclass_id; {
		case class == lib.EJS_CLASS_BOUND_FUNCTION:
			f = Value(ptrAt[lib.TJSBoundFunction](i, i.opaque(f)).Ffunc_obj)
		case class == lib.EJS_CLASS_PROXY && ptrAt[lib.TJSProxyData](i, i.opaque(f)).Fis_func != 0:
			f = Value(ptrAt[lib.TJSProxyData](i, i.opaque(f)).Ftarget)
		default:
			return false
		}
	}
	return true
}

// throwOverflow throws the engine's error for a full stack, at a place where QuickJS does not.
func (i *Isolate) throwOverflow() lib.TJSValue {
	i.run.usage.Aborted = true // earlier releases went on here, and their verdicts must stand
	return lib.TJSValue(i.Throw(InternalError, ErrOutOfStack.Error()))
}

// withStackCheck is for iterators that wrap others. The engine lets them call each other directly,
// with neither a poll nor a check of the stack, and a chain is as long as the heap allows.
func withStackCheck(next iteratorFunc) iteratorFunc {
	return func(tls *libc.TLS, ctx uintptr, this lib.TJSValue, argc int32, argv, done uintptr,
		magic int32) lib.TJSValue {
		i := isolateOf(tls)
		depth := i.region.Depth()
		if depth >= i.stack.limit {
			*ptrAt[int32](i, done) = 0
			return i.throwOverflow()
		}
		i.meterStack(depth)
		return next(tls, ctx, this, argc, argv, done, magic)
	}
}

// withNameCheck is for JSON.parse: see withCheckedNames.
func withNameCheck(parse nativeFunc) nativeFunc {
	return func(tls *libc.TLS, ctx uintptr, this lib.TJSValue, argc int32,
		argv uintptr) lib.TJSValue {
		i := isolateOf(tls)
		source := *ptrAt[Value](i, argv)
		if !source.IsString() || !i.needsNameCheck(i.stringLen(source)) {
			return parse(tls, ctx, this, argc, argv)
		}
		result := Exception
		i.withUTF8(source, func(text []byte) {
			result = i.withCheckedNames(text, func() Value {
				return Value(parse(tls, ctx, this, argc, argv))
			})
		})
		return lib.TJSValue(result)
	}
}
