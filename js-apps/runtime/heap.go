package runtime

import (
	goruntime "runtime"
	"strings"

	lib "modernc.org/libquickjs"
)

// What happens when the heap is full. QuickJS expects a null pointer then, but not all of its code
// survives one: bind frees a half-made function, and the compilers go on with half-written
// bytecode. So the allocator looks at its callers. Only those that are known to survive get null,
// and throw an exception that the script can catch. For all others the isolate ends.

// refusal is the allocator's response to a request that it cannot grant.
type refusal uint8

const (
	endIsolate refusal = iota
	returnNull
	// useReserve: the engine is making an error, perhaps the one for the missing memory.
	useReserve
)

// errorReserve may be used above the limit while the engine makes an error. Without it no script
// could catch "out of memory".
const errorReserve = 32 << 10

const (
	enginePrefix = "modernc.org/libquickjs."
	interpreter  = "_JS_CallInternal"
	// rewrittenPrefix is added to the names of functions that have an entry point for the host.
	rewrittenPrefix = "own_"
	// maxCallers is more than the longest chain of functions in survivors.
	maxCallers = 32
)

// survivors are the engine's functions that clean up after a failed allocation, their own or one
// of another survivor. They make objects, arrays, texts and buffers. TestLimitsInEveryBuiltIn
// fails their allocations.
var survivors = setOf(`
	___js_malloc ___js_realloc _js_malloc_large _js_malloc_new_arena
	Xjs_malloc Xjs_malloc_rt Xjs_mallocz Xjs_mallocz_rt Xjs_realloc Xjs_realloc2 Xjs_realloc_rt

	_js_call_c_function _JS_CallConstructorInternal _js_create_from_ctor

	XJS_NewObject XJS_NewObjectProtoClass _JS_NewObjectFromShape _js_new_shape _js_new_shape2
	_js_new_shape_nohash _js_clone_shape _add_property _add_shape_property _resize_properties
	_JS_CreateProperty XJS_DefineProperty XJS_DefinePropertyValue XJS_DefinePropertyValueValue
	XJS_DefinePropertyValueUint32 XJS_SetPropertyInternal
	_JS_SetPropertyValue XJS_SetPropertyInt64

	XJS_NewArray _js_create_array_free _expand_fast_array _add_fast_array_element _js_array_push
	_js_array_fill _js_array_join

	_js_alloc_string _js_alloc_string_rt _js_new_string8 _js_new_string8_len XJS_NewStringLen
	_JS_ConcatString _JS_ConcatString1 _JS_ConcatString2 _js_add_slow _js_linearize_string_rope
	XJS_ToString _JS_ToStringFree _JS_ToStringInternal _string_buffer_init _string_buffer_init2
	_string_buffer_realloc _string_buffer_write8 _string_buffer_write16 _string_buffer_concat
	_string_buffer_widen _string_buffer_concat_value_free _js_string_repeat _js_string_pad

	XJS_NewArrayBuffer _js_array_buffer_constructor _js_shared_array_buffer_constructor
	_js_array_buffer_constructor0 _js_array_buffer_constructor1 _js_array_buffer_constructor2
	_js_array_buffer_constructor3 _js_typed_array_constructor`)

// errorMakers are the engine's functions that may use errorReserve, with all that they call.
var errorMakers = setOf("_JS_ThrowError2 _build_backtrace")

func setOf(words string) map[string]bool {
	set := map[string]bool{}
	for _, word := range strings.Fields(words) {
		set[word] = true
	}
	return set
}

// chooseRefusal reads the stack of the allocator, as far as the nearest script or host function.
// Those take the failure as an exception like any other, and so do their callers.
func chooseRefusal() refusal {
	var callers [maxCallers]uintptr
	frames := goruntime.CallersFrames(callers[:goruntime.Callers(2, callers[:])])
	choice, reachedEngine := returnNull, false
	for more := true; more; {
		var frame goruntime.Frame
		frame, more = frames.Next()
		name, inEngine := strings.CutPrefix(frame.Function, enginePrefix)
		name = strings.TrimPrefix(name, rewrittenPrefix)
		switch {
		case !inEngine && !reachedEngine: // the allocator itself
		case !inEngine, name == interpreter:
			return choice
		case errorMakers[name]:
			return useReserve
		case !survivors[name]:
			choice = endIsolate
		}
		reachedEngine = reachedEngine || inEngine
	}
	return endIsolate
}

// refuseBlock returns the null pointer, or ends the isolate.
func (i *Isolate) refuseBlock(r refusal) uintptr {
	if r != returnNull {
		i.end(ErrOutOfHeap)
	}
	return 0
}

// The compiler numbers the scopes of a function in 16 bits, without a check. Beyond that it would
// write bytecode for the wrong variables. So their list may not grow so far.
var (
	scopeMaker    = "_push_scope"
	maxScopeBytes = 64_000 * lib.Tsize_t(sizeOf[lib.TJSVarScope]())
)

// isCalledBy reports whether a function of the engine is among the allocator's nearest callers.
func isCalledBy(name string) bool {
	var callers [8]uintptr
	frames := goruntime.CallersFrames(callers[:goruntime.Callers(2, callers[:])])
	for more := true; more; {
		var frame goruntime.Frame
		frame, more = frames.Next()
		if frame.Function == enginePrefix+name {
			return true
		}
	}
	return false
}
