package runtime

import (
	"modernc.org/libc"
	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/region"
)

// HostFunc is a function of the host. args is only valid during the call, and its values stay the
// caller's. A host function must not call Run. To report an error it returns the result of a Throw
// method.
type HostFunc func(i *Isolate, this Value, args []Value) Value

// FuncID is a registered HostFunc. The same FuncID may be used in any number of isolates and under
// different names.
type FuncID int16

// funcs has every registered function. It only grows during package initialisation.
var funcs []HostFunc

// Register makes f available to the engine. Call it only during package initialisation.
func Register(f HostFunc) FuncID {
	funcs = append(funcs, f)
	return FuncID(len(funcs) - 1)
}

var callPointer = region.FuncPointer(engineCall)

// engineCall is the C function through which the engine calls every host function.
func engineCall(tls *libc.TLS, ctx uintptr, this lib.TJSValue, argc int32, argv uintptr,
	magic int32) lib.TJSValue {
	i := isolateOf(tls)
	outer := i.copiedBytes
	if outer > maxUncheckedCopies && !i.mayHoldCopies() {
		return lib.TJSValue(i.ThrowOutOfMemory())
	}
	outerArgs, outerViews := len(i.args), i.region.Views()
	args := i.copyArgs(argv, int(argc))
	result := i.permittedFunc(magic)(i, Value(this), args)
	i.copiedBytes, i.args = outer, i.args[:outerArgs]
	i.region.EndViews(outerViews)
	return lib.TJSValue(result)
}

// maxCachedArgs bounds the room for arguments that an isolate keeps between calls.
const maxCachedArgs = 256

// copyArgs takes arguments out of the region, where they could change or move during the call.
func (i *Isolate) copyArgs(argv uintptr, n int) []Value {
	from, end := len(i.args), len(i.args)+max(n, 0)
	// The originals are in the heap or on the stack, unless a damaged engine passes the same again.
	if end > maxCachedArgs && end*valueBytes > i.arena.mapped+i.maxStackBytes() {
		i.region.Halt(region.Damaged)
	}
	i.args = append(i.args, sliceAt[Value](i, argv, end-from)...)
	return i.args[from:end:end]
}

// NewFunction makes a function object, and so permits the isolate to call the function.
func (i *Isolate) NewFunction(id FuncID, name Name, length int) Value {
	return i.newFunction(id, name.String(), length, lib.EJS_CFUNC_generic_magic)
}

// NewConstructor makes a function that can also be called with new. this is then new.target, and
// undefined without new.
func (i *Isolate) NewConstructor(id FuncID, name Name, length int) Value {
	return i.newFunction(id, name.String(), length, lib.EJS_CFUNC_constructor_or_func_magic)
}

func (i *Isolate) newFunction(id FuncID, name string, length int, kind int32) Value {
	i.permitFunc(id)
	v := Exception
	i.withCString([]byte(name), func(addr uintptr) {
		v = Value(lib.XJS_NewCFunction2(i.tls, i.ctx, callPointer, addr,
			int32(length), kind, int32(id)))
	})
	return v
}

// Construct evaluates new fn(...args) with a given new.target.
func (i *Isolate) Construct(fn, newTarget Value, args []Value) Value {
	argv := i.pushValues(args)
	defer i.region.PopFrame(argv)
	return Value(lib.XJS_CallConstructor2(i.tls, i.ctx, lib.TJSValue(fn), lib.TJSValue(newTarget),
		int32(len(args)), argv.At))
}

// PromiseState is the state of a promise.
type PromiseState int8

// The states of a promise; NoPromise is for all other values.
const (
	NoPromise PromiseState = -1
	Pending   PromiseState = lib.EJS_PROMISE_PENDING
	Fulfilled PromiseState = lib.EJS_PROMISE_FULFILLED
	Rejected  PromiseState = lib.EJS_PROMISE_REJECTED
)

// PromiseState returns the state of a promise.
func (i *Isolate) PromiseState(v Value) PromiseState {
	if !v.IsObject() {
		return NoPromise
	}
	return PromiseState(lib.XJS_PromiseState(i.tls, i.ctx, lib.TJSValue(v)))
}

// PromiseResult returns the value with which a promise was fulfilled or rejected.
func (i *Isolate) PromiseResult(v Value) Value {
	return Value(lib.XJS_PromiseResult(i.tls, i.ctx, lib.TJSValue(v)))
}

// JobPending reports whether a job waits, which continues after a settled promise.
func (i *Isolate) JobPending() bool { return lib.XJS_IsJobPending(i.tls, i.rt) != 0 }

// RunJob runs the oldest waiting job, under the limits of the present Run. !ran means that none
// waited. !ok means that an exception is pending. Only limits cause that here, since an exception
// of a script rejects a promise.
func (i *Isolate) RunJob() (ran, ok bool) {
	if engineInterrupt(i.tls, i.rt, 0) != 0 {
		i.ThrowUncatchable(interruptedMessage)
		return false, false
	}
	n := lib.XJS_ExecutePendingJob(i.tls, i.rt, 0)
	if n >= 0 && (i.run.timedOut || i.run.canceled) {
		// An async function would turn even an uncatchable exception into a rejection.
		i.ThrowUncatchable(interruptedMessage)
		return true, false
	}
	return n != 0, n >= 0
}

// interruptedMessage is the engine's own text for a script that was stopped.
const interruptedMessage = "interrupted"
