package runtime

import (
	"unsafe"

	"modernc.org/libc"
	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/cstack"
)

// Some built-in functions get a check that QuickJS lacks. They are replaced in the engine's lists,
// from which each isolate makes its function objects.

//go:linkname helperFuncs modernc.org/libquickjs._js_iterator_helper_proto_funcs
var helperFuncs [3]lib.TJSCFunctionListEntry

//go:linkname wrapFuncs modernc.org/libquickjs._js_iterator_wrap_proto_funcs
var wrapFuncs [2]lib.TJSCFunctionListEntry

//go:linkname concatFuncs modernc.org/libquickjs._js_iterator_concat_proto_funcs
var concatFuncs [3]lib.TJSCFunctionListEntry

//go:linkname jsonFuncs modernc.org/libquickjs._js_json_funcs
var jsonFuncs [5]lib.TJSCFunctionListEntry

type (
	nativeFunc = func(tls *libc.TLS, ctx uintptr, this lib.TJSValue, argc int32,
		argv uintptr) lib.TJSValue
	iteratorFunc = func(tls *libc.TLS, ctx uintptr, this lib.TJSValue, argc int32,
		argv, done uintptr, magic int32) lib.TJSValue
)

// replacements keeps the new functions from the collector, which cannot see the engine's lists.
var replacements []any

func init() {
	replaceNative(helperFuncs[:], "next", withStackCheck)
	replaceNative(helperFuncs[:], "return", withStackCheck)
	replaceNative(wrapFuncs[:], "next", withStackCheck)
	replaceNative(wrapFuncs[:], "return", withStackCheck)
	replaceNative(concatFuncs[:], "next", withStackCheck)
	replaceNative(jsonFuncs[:], "parse", withNameCheck)
}

// replaceNative replaces a function in a list by what wrap makes of it.
func replaceNative[F nativeFunc | iteratorFunc](list []lib.TJSCFunctionListEntry, name string,
	wrap func(F) F) {
	for k := range list {
		if list[k].Fname == 0 || goString(list[k].Fname) != name {
			continue
		}
		pointer := &list[k].Fu.Ffunc1.Fcfunc.Fgeneric
		f := wrap(*(*F)(unsafe.Pointer(pointer)))
		replacements = append(replacements, f)
		*pointer = funcPointer(f)
		return
	}
	panic("the JavaScript engine has no built-in function " + name + " in the expected list")
}

// withStackCheck is for iterators that wrap others. The engine lets them call each other directly,
// with neither a poll nor a check of the stack, and a chain is as long as the heap allows.
func withStackCheck(next iteratorFunc) iteratorFunc {
	return func(tls *libc.TLS, ctx uintptr, this lib.TJSValue, argc int32, argv, done uintptr,
		magic int32) lib.TJSValue {
		i := contextIsolate(ctx)
		depth := cstack.Depth(tls)
		if depth >= i.stack.limit {
			i.run.usage.Aborted = true // as in checkStack
			*ptrAt[int32](done) = 0
			return lib.TJSValue(i.Throw(InternalError, ErrOutOfStack.Error()))
		}
		i.meterStack(depth)
		return next(tls, ctx, this, argc, argv, done, magic)
	}
}

// withNameCheck is for JSON.parse: see withCheckedNames.
func withNameCheck(parse nativeFunc) nativeFunc {
	return func(tls *libc.TLS, ctx uintptr, this lib.TJSValue, argc int32,
		argv uintptr) lib.TJSValue {
		i, source := contextIsolate(ctx), *ptrAt[Value](argv)
		if !source.IsString() || !i.needsNameCheck(stringLen(source)) {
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
