package runtime

import (
	_ "unsafe" // for go:linkname

	"modernc.org/libc"
	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/region"
)

// The engine limits its stack by the number of frames. But a script chooses how large they are,
// by the variables of its functions and the arguments of bound ones. So a large frame counts as
// several. The plain engine has no hook for that, and both builds must agree. Therefore the frames
// are measured at the engine's polls, which come more often the larger its functions are.

const (
	// framesPerMiB converts bytes of C stack to engine frames. The C engine reaches about 5000
	// frames with 1 MiB in every kind of recursion tried. Here they take 16 to 31 MiB of goroutine
	// stack.
	framesPerMiB = 5000
	// maxFrames keeps the goroutine stack far below the 1 GB at which Go aborts.
	maxFrames = 20000
	// Variables and arguments count as one more frame for each bytesPerExtraFrame.
	bytesPerExtraFrame = 2 << 10
	// maxBytesBetweenPolls is how far large frames can go beyond the limit.
	maxBytesBetweenPolls = 4 << 20
	// maxUncheckedFrames is how far recursions that the engine does not check can go beyond it.
	maxUncheckedFrames = 1000
	// stackSlack is what each stack may take beyond frameBytes for each frame.
	stackSlack = 8 << 20
	// maxFrameBytesPerSourceByte bounds the frames of code that is only known by its length.
	maxFrameBytesPerSourceByte = 32
)

// stackState has what the limit of the stack needs beside the engine's count of frames.
type stackState struct {
	limit int // of the present Run, in frames
	// largestFrame bounds the variables of each function in the heap, in bytes.
	largestFrame, baselineLargestFrame int
	boundFrames                        int // the extra frames of bound functions
	// overflowing: extra frames have reached the limit, so the engine refuses every call.
	overflowing bool
	// deferredSteps are those of stepsPerPoll that come after the next poll, which is early.
	deferredSteps int32
}

// stackBytesToFrames converts a stack limit. The smallest result is one frame, since the engine
// takes 0 for its default.
func stackBytesToFrames(bytes uint64) int {
	const maxBytes = maxFrames << 20 / framesPerMiB
	return int(max(min(bytes, maxBytes)*framesPerMiB>>20, 1))
}

// setStackLimit sets the limit, and begins a new interval of steps.
func (i *Isolate) setStackLimit(frames int) {
	i.stack.limit, i.stack.overflowing, i.stack.deferredSteps = frames, false, 0
	ptrAt[lib.TJSRuntime](i, i.rt).Fstack_size = uint64(frames)
	i.schedulePoll(stepsPerPoll)
}

// maxStackBytes bounds the C stack, and the goroutine's, whatever the engine does to its own limit.
func (i *Isolate) maxStackBytes() int {
	return (i.stack.limit+maxUncheckedFrames)*frameBytes + stackSlack
}

// mayUseStack reports whether one of the stacks may have so many bytes. It also tells the meter,
// since a damaged engine need not poll.
func (i *Isolate) mayUseStack(bytes int) bool {
	if bytes > stackSlack && !i.meterStack((bytes-stackSlack)/frameBytes) &&
		int64(bytes) > i.metering.granted+stackSlack {
		i.end(ErrOutOfHeap)
	}
	return bytes <= i.maxStackBytes()
}

// checkStack returns the number of frames in use, extra ones included, and makes the engine's next
// call overflow if those exceed the limit.
func (i *Isolate) checkStack() int {
	s, depth := &i.stack, i.region.Depth()
	if depth > s.limit+maxUncheckedFrames {
		i.end(ErrOutOfStack)
	}
	extra := s.boundFrames
	if s.largestFrame >= bytesPerExtraFrame {
		extra += i.countExtraFrames()
	}
	s.overflowing = extra > 0 && depth+extra >= s.limit
	limit := s.limit
	if s.overflowing {
		limit = 1
		i.run.usage.Aborted = true // earlier releases went on here, and their verdicts must stand
	}
	ptrAt[lib.TJSRuntime](i, i.rt).Fstack_size = uint64(limit)
	return depth + extra
}

// countExtraFrames walks the calls in progress. Generators and async functions, which are of other
// classes, have their variables in the heap.
func (i *Isolate) countExtraFrames() (extra int) {
	const plainFunction = lib.EJS_CLASS_BYTECODE_FUNCTION
	left := i.region.Depth() // each call has a frame
	for at := ptrAt[lib.TJSRuntime](i, i.rt).Fcurrent_stack_frame; at != 0; left-- {
		if left < 0 {
			i.region.Halt(region.Damaged)
		}
		frame := *ptrAt[lib.TJSStackFrame](i, at)
		f := Value(frame.Fcur_func)
		if f.IsObject() && ptrAt[lib.TJSObject](i, f.ptr()).Fclass_id == plainFunction {
			code := *ptrAt[lib.TJSFunctionBytecode](i, i.opaque(f))
			extra += variableBytes(&code) / bytesPerExtraFrame
		}
		at = frame.Fprev_frame
	}
	return extra
}

// variableBytes returns what a call of a function takes of the stack, beside the engine's frame.
func variableBytes(b *lib.TJSFunctionBytecode) int {
	values := int(b.Farg_count) + int(b.Fvar_count) + int(b.Fstack_size)
	return values*valueBytes + int(b.Fvar_ref_count)*int(sizeOf[uintptr]())
}

// schedulePoll makes the engine poll after so many steps, or earlier if the stack needs that. The
// rest is deferred, so that steps are counted alike whatever the size of the frames.
func (i *Isolate) schedulePoll(steps int32) {
	interval := steps
	switch s := &i.stack; {
	case s.overflowing: // the script may catch the exception, and must then be able to call again
		interval = min(steps, 1)
	case s.largestFrame > maxBytesBetweenPolls/stepsPerPoll:
		interval = min(steps, int32(max(maxBytesBetweenPolls/s.largestFrame, 1)))
	}
	i.stack.deferredSteps += steps - interval
	ptrAt[lib.TJSContext](i, i.ctx).Finterrupt_counter = interval
}

// advancePoll brings the next poll forward, after a change of what schedulePoll depends on.
func (i *Isolate) advancePoll() {
	i.schedulePoll(ptrAt[lib.TJSContext](i, i.ctx).Finterrupt_counter)
}

// noteFrame records that there is a function with variables of up to so many bytes.
func (i *Isolate) noteFrame(bytes int) {
	if bytes > i.stack.largestFrame {
		i.stack.largestFrame = bytes
		i.advancePoll()
	}
}

// noteFrames records the functions of newly compiled code: a module, or a script. Damaged code
// may contain itself, so the walk has the limits of time and stack.
func (i *Isolate) noteFrames(code Value) {
	i.region.CheckDepth()
	switch code.tag() {
	case lib.EJS_TAG_MODULE:
		i.noteFrames(Value(ptrAt[lib.TJSModuleDef](i, code.ptr()).Ffunc_obj))
	case lib.EJS_TAG_FUNCTION_BYTECODE:
		b := *ptrAt[lib.TJSFunctionBytecode](i, code.ptr())
		i.noteFrame(variableBytes(&b))
		for k := range b.Fcpool_count {
			i.noteFrames(sliceAt[Value](i, b.Fcpool, int(b.Fcpool_count))[k])
		}
	}
}

// The engine's own functions behind engineEval and engineCallBound. They are the same in every
// isolate.
//
//go:linkname compileAndRun modernc.org/libquickjs.___JS_EvalInternal
func compileAndRun(tls *libc.TLS, ctx uintptr, this lib.TJSValue, source uintptr,
	length lib.Tsize_t, name uintptr, flags, scope int32) lib.TJSValue

//go:linkname callBound modernc.org/libquickjs._js_call_bound_function
func callBound(tls *libc.TLS, ctx uintptr, f, this lib.TJSValue, argc int32, argv uintptr,
	flags int32) lib.TJSValue

var (
	evalPointer      = region.FuncPointer(engineEval)
	callBoundPointer = region.FuncPointer(engineCallBound)
)

// watchFrames puts the host before the two places at which large frames come about.
func (i *Isolate) watchFrames() {
	ptrAt[lib.TJSContext](i, i.ctx).Feval_internal = evalPointer
	ptrAt[lib.TJSClass](i, i.classAt(lib.EJS_CLASS_BOUND_FUNCTION)).Fcall = callBoundPointer
}

// engineEval compiles all source: modules, eval and new Function.
func engineEval(tls *libc.TLS, ctx uintptr, this lib.TJSValue, source uintptr,
	length lib.Tsize_t, name uintptr, flags, scope int32) lib.TJSValue {
	i := isolateOf(tls)
	if flags&lib.MJS_EVAL_TYPE_MASK == lib.MJS_EVAL_TYPE_DIRECT {
		// This code needs its caller's scope, so the engine must run it as soon as it is compiled.
		i.noteFrame(int(min(length, maxBytesBetweenPolls)) * maxFrameBytesPerSourceByte)
		return compileAndRun(tls, ctx, this, source, length, name, flags, scope)
	}
	code := compileAndRun(tls, ctx, this, source, length, name,
		flags|lib.MJS_EVAL_FLAG_COMPILE_ONLY, scope)
	i.noteFrames(Value(code))
	if flags&lib.MJS_EVAL_FLAG_COMPILE_ONLY != 0 || Value(code).IsException() {
		return code
	}
	return lib.XJS_EvalFunction(tls, ctx, code)
}

// engineCallBound calls a bound function, whose arguments the engine copies to its stack.
func engineCallBound(tls *libc.TLS, ctx uintptr, f, this lib.TJSValue, argc int32, argv uintptr,
	flags int32) lib.TJSValue {
	i := isolateOf(tls)
	values := int(ptrAt[lib.TJSBoundFunction](i, i.opaque(Value(f))).Fargc) + int(argc)
	extra := values * valueBytes / bytesPerExtraFrame
	if extra <= 0 {
		return callBound(tls, ctx, f, this, argc, argv, flags)
	}
	i.addBoundFrames(extra)
	result := callBound(tls, ctx, f, this, argc, argv, flags)
	i.addBoundFrames(-extra)
	return result
}

func (i *Isolate) addBoundFrames(extra int) {
	i.stack.boundFrames += extra
	i.meterStack(i.checkStack()) // after a refusal the script ends at its next branch
	i.advancePoll()
}
