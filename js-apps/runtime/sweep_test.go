//go:build integration

package runtime

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	lib "modernc.org/libquickjs"

	"concordat/tests/fixture"
)

//go:embed testdata/builtins.js
var builtInsScript string

// builtInCall is a call that succeeds if no limit is in its way.
type builtInCall struct {
	name     string
	operands [3]int32 // of the script's prepare
}

// findBuiltInCalls returns calls of every built-in function.
func findBuiltInCalls(t *testing.T) (calls []builtInCall) {
	var functions []struct {
		Name  string
		Calls [][3]int32
	}
	found := run(t, generous, builtInsScript+";JSON.stringify(findCalls())")
	fixture.Check(t, json.Unmarshal([]byte(found), &functions))
	var neverSucceed []string
	for _, f := range functions {
		if len(f.Calls) == 0 {
			neverSucceed = append(neverSucceed, f.Name)
		}
		for _, operands := range f.Calls {
			calls = append(calls, builtInCall{f.Name, operands})
		}
	}
	fixture.Equal(t, strings.Join(neverSucceed, " "), "Iterator TypedArray Atomics.wait",
		"functions that always throw")
	t.Log(len(functions), "functions,", len(calls), "calls")
	return calls
}

// sweep makes calls from one baseline.
type sweep struct {
	t       *testing.T
	i       *Isolate
	prepare Value
}

func newSweep(t *testing.T) *sweep {
	s := &sweep{t: t, i: newTestIsolate(t)}
	fixture.Check(t, s.i.Run(t.Context(), generous, func() error {
		s.prepare = s.i.Eval("builtins.js", builtInsScript+";prepare")
		lib.XJS_RunGC(s.i.tls, s.i.rt)
		leaveBlocks(s.i, 0)
		return s.i.SaveBaseline()
	}))
	return s
}

// try makes a call under the limits that tighten returns, and reports what it has thrown, or what
// has ended the isolate. If the isolate lives, its heap must be in order. A fault fails the test.
func (s *sweep) try(c builtInCall, tighten func() Limits) (failure string) {
	i := s.i
	var values []Value
	fixture.Check(s.t, i.Run(s.t.Context(), generous, func() error {
		function, receiver, arguments := Int(c.operands[0]), Int(c.operands[1]), Int(c.operands[2])
		list := i.Call(s.prepare, Undefined, function, receiver, arguments)
		n, _ := i.GetText(list, "length").EngineInt()
		for k := range int(n) {
			values = append(values, i.Index(list, k))
		}
		return nil
	}))
	call := func() error {
		v := i.Call(values[0], values[1], values[2:]...)
		if v.IsException() {
			i.ExtendLimits(time.Minute)
			v = i.Exception()
			text, _ := i.Text(v)
			failure = cmp.Or(failure, text)
		}
		i.Free(v)
		return nil
	}
	limits := tighten()
	err := i.Run(s.t.Context(), limits, call)
	if err == nil && strings.HasSuffix(failure, "out of memory") {
		err = i.Run(s.t.Context(), generous, call) // on what the failure has left
		lib.XJS_RunGC(i.tls, i.rt)
	}
	if errors.Is(err, ErrCrashed) {
		s.t.Fatalf("%v with %+v: %v", c, limits, err)
	}
	if err != nil { // to make the isolate anew would take a hundred times as long
		failure = "ended: " + err.Error()
		i.region.Halted, i.dead, i.stack.boundFrames = false, false, 0
	}
	i.Reset()
	return failure
}

// leaveBlocks uses up the engine's own small blocks, but for so many of each size. Otherwise it
// would ask the allocator only once for many allocations.
func leaveBlocks(i *Isolate, spare int) {
	const maxSmallBytes, maxBlocks = 504, 1 << 16
	var kept []uintptr
	for size := lib.Tsize_t(8); size <= maxSmallBytes; size += 8 {
		lib.XJS_SetMemoryLimit(i.tls, i.rt, ^lib.Tsize_t(0))
		first := lib.Xjs_malloc_rt(i.tls, i.rt, size)
		size = lib.Xjs_malloc_usable_size_rt(i.tls, i.rt, first)
		for range spare {
			kept = append(kept, lib.Xjs_malloc_rt(i.tls, i.rt, size))
		}
		lib.XJS_SetMemoryLimit(i.tls, i.rt, 0)
		for n := 0; n < maxBlocks && lib.Xjs_malloc_rt(i.tls, i.rt, size) != 0; n++ {
		}
	}
	for _, p := range kept {
		lib.Xjs_free_rt(i.tls, i.rt, p)
	}
}

func TestLimitsInEveryBuiltIn(t *testing.T) {
	t.Parallel()
	calls := findBuiltInCalls(t)
	t.Run("heap", func(t *testing.T) { sweepHeap(t, calls) })
	t.Run("stack", func(t *testing.T) { sweepStack(t, calls) })
}

// Each call finds the heap full at its first allocation, and at later ones until it has enough.
func sweepHeap(t *testing.T, calls []builtInCall) {
	s, outcomes := newSweep(t), map[string]int{}
	for _, c := range calls {
		for _, spare := range []int{0, 1, 3} {
			failure := "not tried"
			for room := uint64(0); failure != "" && room < 1<<20; room += 4200 + room/4 {
				failure = s.try(c, func() Limits {
					leaveBlocks(s.i, spare)
					return Limits{
						HeapBytes: s.i.HeapBytes() + room, StackBytes: 1 << 20, Time: time.Minute,
					}
				})
				outcomes[failure]++
			}
			fixture.Equal(t, failure, "", c, "never had enough")
		}
	}
	t.Log(outcomes)
	for _, want := range []string{"", "InternalError: out of memory", "ended: out of memory"} {
		fixture.Equal(t, outcomes[want] > 100, true, "outcome", want)
		delete(outcomes, want)
	}
	fixture.Equal(t, fmt.Sprint(outcomes), "map[]", "other outcomes")
}

// The same for each frame of the stack.
func sweepStack(t *testing.T, calls []builtInCall) {
	s, overflows := newSweep(t), 0
	for _, c := range calls {
		failure := "not tried"
		for frames := uint64(1); failure != "" && frames < 200; frames++ {
			failure = s.try(c, func() Limits {
				limits := generous
				limits.StackBytes = frames<<20/framesPerMiB + 1
				return limits
			})
			if strings.HasSuffix(failure, "stack overflow") {
				overflows++
			}
		}
		fixture.Equal(t, failure, "", c, "never had enough")
	}
	fixture.Equal(t, overflows > len(calls), true, "overflows:", overflows)
}
