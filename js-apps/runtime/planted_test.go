//go:build planted

package runtime

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"strings"
	"testing"
	"time"
	"unsafe"

	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/region"
	"concordat/tests/fixture"
	"concordat/tests/fixture/faults"
)

// As in an enclave, a fault of the masked engine ends these tests.
func TestMain(m *testing.M) {
	if HaltsWithoutFault() {
		if err := faults.MakeFatal(); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}

const canary = "CANARY!!"

var (
	canaryWord = binary.LittleEndian.Uint64([]byte(canary))

	// The results of scripts whose isolate has ended.
	damaged    = "error " + panicError(region.Damaged).Error()
	crashed    = "error " + ErrCrashed.Error()
	overdue    = "error " + ErrOverdue.Error()
	outOfStack = "error " + ErrOutOfStack.Error()
)

// hostCall is the global function host of a victim, which runs the HostFunc in Isolate.State.
var hostCall = Register(func(i *Isolate, this Value, args []Value) Value {
	return i.State.(HostFunc)(i, this, args)
})

// victim is an isolate in which scripts have the planted functions as globals.
type victim struct {
	*Isolate
	t      *testing.T
	limits Limits
}

func newVictim(t *testing.T) *victim {
	limits := Limits{HeapBytes: 8 << 20, StackBytes: 1 << 20, Time: time.Minute}
	v := &victim{newTestIsolate(t), t, limits}
	v.run("Object.assign(globalThis, planted)")
	v.SetText(v.Global(), "host", v.NewFunction(hostCall, namePlanted, 0))
	fixture.Check(t, v.SaveBaseline())
	return v
}

func (v *victim) run(format string, args ...any) string {
	return runIn(v.t, v.Isolate, v.limits, fmt.Sprintf(format, args...))
}

// runHost calls f as a host function, with the arguments in a script's text.
func (v *victim) runHost(arguments string, f func(args []Value) Value) string {
	v.State = HostFunc(func(_ *Isolate, _ Value, args []Value) Value { return f(args) })
	return v.run("host(%s)", arguments)
}

func (v *victim) runtimeField(name string) uintptr { return v.rt + offsetOf[lib.TJSRuntime](name) }

// allocatorField returns the pointer to a field of the allocator's state.
func (v *victim) allocatorField(name string) uintptr {
	return v.rt + offsetOf[lib.TJSMallocContext]("Fmalloc_state") + offsetOf[lib.TJSMallocState](name)
}

// writable returns all that the engine can write to after a reset, unless its stack has grown.
func (v *victim) writable() []byte {
	if Form() == MaskedForm {
		return unsafe.Slice((*byte)(unsafe.Add(v.region.Mem, -region.Guard)), v.region.HeldBytes())
	}
	stack := v.pushResults()
	v.popResults(stack)
	return v.region.Bytes(stack, int(v.scratch.End()-stack))
}

func TestPlantedAccessesReachNoCanary(t *testing.T) {
	other, want := newVictim(t), bytes.Repeat([]byte(canary), 512)
	inOther := other.region.Bytes(other.scratch.At, len(want))
	copy(inOther, want)
	for name, secret := range map[string][]byte{"Go's heap": bytes.Clone(want), "an isolate": inOther} {
		for _, script := range []string{
			"read(at)", "write(at, 1)", "copy(own, at, 8); read(own)", "copy(at, own, 8)",
			"copy(own, own + 8n, at - own)", "call(at, 0)",
			// The engine's own accesses, and the host's, through a forged pointer to elements.
			"write(addressOf(a) + 48, at); a[0]", "write(addressOf(a) + 48, at); a.fill(1n)",
			"write(addressOf(a) + 48, at); Atomics.exchange(a, 0, 1n)",
			"write(read(addressOf(a.buffer) + 40) + 16n, at); host(a.buffer)",
		} {
			// The script may even know where its region is.
			for _, isRelative := range []bool{false, true} {
				v, at := newVictim(t), uintptr(unsafe.Pointer(&secret[0]))
				if isRelative {
					at -= uintptr(v.region.Mem)
				}
				v.State = HostFunc(func(i *Isolate, _ Value, args []Value) Value {
					data, _ := i.Bytes(args[0])
					clear(data)
					return Undefined
				})
				v.limits.Time = time.Second // a write may make the engine loop
				got := v.run("const at = %dn, own = %dn, a = new BigUint64Array(1); %s", at, v.scratch.At, script)
				if got == fmt.Sprint(canaryWord) || !bytes.Equal(secret, want) {
					t.Fatalf("%s reaches %s: %s", script, name, got)
				}
				v.Close()
			}
		}
	}
}

// The test above would prove nothing if its accesses had no effect.
func TestPlantedAccessesWrapAround(t *testing.T) {
	v := newVictim(t)
	fixture.Equal(t, v.run(`const at = %d + 2 ** 40, a = new BigUint64Array(1);
		write(at, 7); copy(at + 8, at + 2 ** 32, 8); write(addressOf(a) + 48, at + 8);
		write(read(addressOf(a.buffer) + 40) + 16n, at);
		[read(%[1]d), a[0], new Uint8Array(a.buffer)[0]]`, v.scratch.At), "7,7,7")
}

func TestPlantedCallsNeedTheirSignature(t *testing.T) {
	fixture.Equal(t, newVictim(t).run("call(%d, 0)", freeSharedPointer), "undefined")
	for _, pointer := range []uintptr{
		0, freeBufferPointer, freeSharedPointer + 1<<32, freeSharedPointer + 999,
	} {
		fixture.Contains(t, newVictim(t).run("call(%d, 0)", pointer), "index out of range")
	}
}

func TestPlantedIdentityIsIgnored(t *testing.T) {
	for number := range 4 {
		v := newVictim(t) // the earlier ones are still open
		v.State = HostFunc(func(*Isolate, Value, []Value) Value { return Int(int32(number)) })
		fixture.Equal(t, v.run("for (const at of [%d, %d, %d, %d]) write(at, %d); 'x'.repeat(1e6); host()",
			v.ctx+offsetOf[lib.TJSContext]("Fuser_opaque"), v.runtimeField("Fuser_opaque"),
			v.runtimeField("Finterrupt_opaque"), v.allocatorField("Fopaque"), number/2), fmt.Sprint(number))
	}
}

// The scripts erase the limits that QuickJS keeps in its own memory.
func TestPlantedLimitsHold(t *testing.T) {
	unlimited := func() *victim {
		v := newVictim(t)
		v.run("write(%d, 0); var erase = () => { write(%d, 2 ** 40); write(%d, 2 ** 40) }",
			v.runtimeField("Finterrupt_handler"), v.runtimeField("Fstack_size"), v.allocatorField("Fmalloc_limit"))
		return v
	}
	v := unlimited()
	v.limits.Time = 10 * time.Millisecond
	fixture.Equal(t, v.run("for (;;);"), overdue)

	v = unlimited()
	fixture.Contains(t, v.run("erase(); for (const a = []; a.length < 99; ) a.push(new ArrayBuffer(1e6))"),
		"out of memory")

	const recursion = "erase(); (function f(n) { %s; n && f(n - 1); return 0 })(%d)"
	var variables strings.Builder
	for k := range 4000 {
		fmt.Fprintf(&variables, "var v%d;", k)
	}
	fixture.Equal(t, unlimited().run(recursion, "", 200_000), outOfStack)
	fixture.Equal(t, unlimited().run(recursion, &variables, 2000), outOfStack, "large frames")

	v = unlimited()
	v.SetMeter(func(bytes int64) bool { return bytes < 8<<20 })
	fixture.Equal(t, v.run("recurse()"), "error "+ErrOverBudget.Error())
}

func TestPlantedRecursionEnds(t *testing.T) {
	fixture.Equal(t, newVictim(t).run("recurse()"), outOfStack)

	// This cycle has no function of the engine that is in a cycle of the engine's own.
	v := newVictim(t)
	var throughHost func(args []Value) Value
	throughHost = func(args []Value) Value {
		v.IsError(Undefined)
		return throughHost(args)
	}
	fixture.Equal(t, v.runHost("", throughHost), outOfStack)

	// A bound function that is its own target passes engineCallBound in each round.
	v = newVictim(t)
	fixture.Equal(t, v.run(`const f = Object.bind(); write(read(addressOf(f) + 40), addressOf(f));
		write(%d, 0); write(%d, 2 ** 40); f()`,
		v.runtimeField("Finterrupt_handler"), v.runtimeField("Fstack_size")), outOfStack)
}

func TestPlantedCyclesEndTheHostsLoops(t *testing.T) {
	v := newVictim(t)
	v.noteFrame(bytesPerExtraFrame)
	fixture.Equal(t, v.runHost("", func([]Value) Value {
		frame := ptrAt[lib.TJSRuntime](v.Isolate, v.rt).Fcurrent_stack_frame
		lib.XPlantedWrite(v.tls, frame, uint64(frame))
		return Int(int32(v.checkStack()))
	}), damaged, "a frame that is its own caller")

	v = newVictim(t)
	fixture.Equal(t, v.runHost("() => () => 0", func(args []Value) Value {
		code := v.opaque(args[0])
		lib.XPlantedWrite(v.tls,
			ptrAt[lib.TJSFunctionBytecode](v.Isolate, code).Fcpool, uint64(code))
		v.noteFrames(taggedValue(lib.EJS_TAG_FUNCTION_BYTECODE, uint64(code)))
		return Undefined
	}), outOfStack, "code that contains itself")

	v, visited := newVictim(t), 0
	fixture.Equal(t, v.runHost("new Uint8Array(1e5)", func(args []Value) Value {
		return Bool(v.ForEachProperty(args[0], func(string, Value) bool {
			visited++
			v.region.RequestHalt(true)
			return true
		}))
	}), overdue)
	fixture.Equal(t, visited < 1000, true, visited, "properties")
}

// A damaged engine can make the host hold the same thing again and again.
func TestPlantedRepetitionTakesBoundedMemory(t *testing.T) {
	for name, repeat := range map[string]func(v *victim, obj Value){
		"slots":      func(v *victim, obj Value) { v.attachSlot(obj, 0) },
		"finalizers": func(v *victim, obj Value) { engineFreeSlot(v.tls, 0, lib.TJSValue(obj)) },
		"arguments":  func(v *victim, _ Value) { v.copyArgs(v.scratch.At, 64) },
		"texts":      func(v *victim, _ Value) { v.mapText(nil) },
	} {
		v := newVictim(t)
		v.limits.HeapBytes, v.limits.StackBytes = 1<<20, 8<<10
		fixture.Equal(t, v.runHost("", func([]Value) Value {
			obj := v.NewSlot(0)
			for range 30_000 {
				repeat(v, obj)
			}
			return Undefined
		}), damaged, name)
	}
}

// A damaged engine can call the host again while that holds a name, also where no script runs.
func TestPlantedNestingHoldsBoundedNames(t *testing.T) {
	v, depth := newVictim(t), 0
	again := func(script string) {
		if depth++; depth%100 != 0 {
			v.Eval("again", script)
		}
	}
	v.SetText(v.Global(), "tables", v.NewExotic(func(string) Value {
		again("tables[name]")
		return Undefined
	}))
	fixture.Equal(t, v.run("var name = 'x'.repeat(1e6); tables[name]"), damaged)

	v = newVictim(t)
	name := v.newCString(strings.Repeat("x", 1e6))
	v.SetModules(func(string) ([]byte, bool) { again("host()"); return nil, false }, nil)
	fixture.Equal(t, v.runHost("", func([]Value) Value {
		engineLoad(v.tls, 0, name, 0)
		return Undefined
	}), damaged)
}

func TestPlantedReadsFindNothingOfEarlierCalls(t *testing.T) {
	for _, length := range []int{1e4, 1e6} {
		v := newVictim(t)
		script := fmt.Sprintf(`(() => { const a = [];
			for (let n = 1; n < %d / 8; n *= 2) a.push(%q.repeat(n), %[2]q.repeat(n), %[2]q.repeat(n));
			return a })()`, length, canary)
		fixture.Equal(t, v.runHost(script, func([]Value) Value {
			v.region.PopFrame(v.pushValues([]Value{Float(math.Float64frombits(canaryWord))}))
			return v.String(canary)
		}), canary)
		fixture.Equal(t, bytes.Contains(v.writable(), []byte(canary)), true)
		v.Reset()
		fixture.Equal(t, bytes.Index(v.writable(), []byte(canary)), -1, length)
	}
}

func TestPlantedWritesAnywhereDoNotOutlastAReset(t *testing.T) {
	v := newVictim(t)
	v.ResetAll()
	const script = sweepScript + ` + "é".toUpperCase().normalize("NFD") + /\p{Emoji}/u.test("😀")`
	pristine, want := bytes.Clone(v.writable()), v.run("%s", script)
	damage := func() {
		v.Reset()
		copy(v.writable(), bytes.Repeat([]byte(canary), len(pristine)/len(canary)))
	}
	damage()
	v.Reset()
	fixture.Equal(t, v.run("%s", script), want, "nothing relies on unused memory")
	damage()
	v.ResetAll()
	fixture.Equal(t, bytes.Equal(v.writable(), pristine), true, "all is as it was")
	if Form() == WideForm {
		fixture.Contains(t, v.run("write(%d, 0)", formatText), crashed)
		v = newVictim(t)
		fixture.Contains(t, v.run("let a = new Uint8Array(1e6), at = read(addressOf(a) + 48); a = 0; read(at)"),
			crashed)
	}
}

func TestPlantedMovesLeaveViewsAndArgumentsIntact(t *testing.T) {
	v := newVictim(t)
	held := v.region.HeldBytes()
	fixture.Equal(t, v.runHost("Uint8Array.of(7), move, 8", func(args []Value) Value {
		view, _ := v.Bytes(args[0])
		frame := ptrAt[lib.TJSRuntime](v.Isolate, v.rt).Fcurrent_stack_frame
		lib.XPlantedWrite(v.tls,
			ptrAt[lib.TJSStackFrame](v.Isolate, frame).Farg_buf+2*valueBytes, 9)
		v.Call(args[1], Undefined)
		return v.NewArrayOf(Int(int32(view[0])), args[2])
	}), "7,8")
	fixture.Equal(t, v.region.HeldBytes(), held)
	fixture.Equal(t, v.run("moveAlways(); %s", sweepScript), newVictim(t).run("%s", sweepScript))
}

// A bare isolate has the engine's own Date, which a damaged script can reach in any isolate.
func TestPlantedDateHasOnlyTheOwnersClock(t *testing.T) {
	v := newVictim(t)
	fixture.Equal(t, v.run("Date.now()"), "0")
	v.Clock = func(*Isolate) time.Time { return time.UnixMilli(86_400_123) }
	fixture.Equal(t, v.run("[Date.now(), Date()]"), "86400123,Fri Jan 02 1970 00:00:00 GMT+0000")
}

func TestPlantedReadsOfHashesTellNothingOfOtherIsolates(t *testing.T) {
	const hashes = "['length', 'name', 'value'].map((atom) => read(addressOf(atom)) >> 32n)"
	v := newVictim(t)
	fixture.Equal(t, v.run(hashes), v.run(hashes))
	fixture.Equal(t, v.run(hashes) == newVictim(t).run(hashes), false)
}

func TestPlantedPanicsOfHostFunctionsEndTheIsolate(t *testing.T) {
	for name, f := range map[string]func(v *victim, args []Value){
		"too few arguments": func(v *victim, args []Value) { v.ToBool(args[:2][1]) },
		"a forged slot": func(v *victim, _ []Value) {
			obj := v.NewSlot(0)
			lib.XPlantedWrite(v.tls, obj.ptr()+unionOffset, 999)
			v.Slot(obj)
		},
		"a forged length": func(v *victim, args []Value) {
			lib.XPlantedWrite(v.tls, args[0].ptr(), math.MaxInt32)
			v.Text(args[0])
		},
		"a forged block": func(v *victim, _ []Value) {
			lib.XPlantedWrite(v.tls, v.scratch.At, largeFlag|999)
			v.arena.dealloc(v.scratch.At + headerBytes)
		},
	} {
		v := newVictim(t)
		v.runHost("1, 2", func([]Value) Value { return Undefined })
		fixture.Contains(t, v.runHost("'text'", func(args []Value) Value {
			f(v, args)
			return Undefined
		}), crashed)
		fixture.Equal(t, v.IsDead() && v.Usage().Aborted, true, name)
		fixture.Equal(t, v.arena.mu.TryLock(), true, name, "leaves a lock")
	}
}

func TestPlantedCountOfTheHeapRaisesNoLimit(t *testing.T) {
	v := newVictim(t)
	var before, after uint64
	v.State = HostFunc(func(i *Isolate, _ Value, _ []Value) Value {
		before = i.heapLimit
		i.ExtendLimits(time.Minute)
		after = i.heapLimit
		return Undefined
	})
	v.run(`write(%d, 2 ** 40); host()`, v.allocatorField("Fmalloc_size"))
	fixture.Equal(t, after, before+extendHeap)
}
