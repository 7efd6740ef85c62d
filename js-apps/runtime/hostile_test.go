package runtime

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// hostile has scripts that try to exceed their limits. Each must end in time, within its memory,
// and without a fault.
var hostile = map[string]string{
	"loop":               "for(;;);",
	"loop in catch":      "for(;;) try { for(;;); } catch {}",
	"loop in finally":    "try { throw 1 } finally { for(;;); }",
	"generator":          "function* g() { for(;;) yield 1 } for (const x of g());",
	"promise flood":      "const f = () => Promise.resolve().then(f); for(;;) f();",
	"calls":              "function f() { f() } f()",
	"getters":            "const o = { get x() { return this.x } }; o.x",
	"proxy":              "let p = {}; for (let i=0;i<1e5;i++) p = new Proxy(p, {}); p.x",
	"toString":           "const o = { toString() { return '' + o } }; '' + o",
	"nested JSON":        "JSON.parse('['.repeat(1e6))",
	"nested source":      "eval('['.repeat(1e5))",
	"nested parentheses": "eval('('.repeat(1e5))",
	"nested blocks":      "eval('{'.repeat(1e5))",
	"nested arrays":      "let a=[]; for(let i=0;i<1e5;i++) a=[a]; JSON.stringify(a)",
	"regex nesting":      "new RegExp('('.repeat(1e5))",
	"big buffer":         "new Uint8Array(1<<30)",
	"repeat":             "'x'.repeat(2**29)",
	"padStart":           "'x'.padStart(2**29)",
	"bigint":             "2n ** (2n ** 30n)",
	"strings":            "let s='x'; for(;;) s+=s",
	"arrays":             "let a=[]; for(;;) a.push(a.slice())",
	"maps":               "let m=new Map(); for(let i=0;;i++) m.set({},i)",
	"closures":           "let f=()=>0; for(;;) { const g=f; f=()=>g }",
	"fill":               "new Array(4e9).fill(0)",
	"regex bomb":         "/(a+)+$/.test('a'.repeat(60)+'b')",
	"regex bomb in sort": "[1,2,3].sort(() => /(x+x+)+y/.test('x'.repeat(40)))",
	"slow builtins":      "const a=new Array(1<<18).fill(0); for(;;) a.reverse()",
	"join":               "new Array(2**22).join('x').length",
	"exceptions":         "function f() { try { f() } catch (e) { f() } } f()",
	"pollution":          "Object.defineProperty(Object.prototype, 'x', { get() { for(;;); } }); ({}).x",
	"symbols":            "for(let i=0;;i++) globalThis[Symbol(i)] = {}",
	"atoms":              "const o={}; for(let i=0;;i++) o['k'+i]=1",
	"spread":             "Math.max(...new Array(1e6).fill(1))",
	"apply":              "String.fromCharCode.apply(null, new Array(1e7))",
	"weak keys":          "const w=new WeakMap(); for(;;) w.set({}, new Array(100))",
	"class fields":       "class A { #a = new A() } new A()",
	"iterator":           "[...{ [Symbol.iterator]() { return { next() { return { value: [] } } } } }]",
	"replace":            "'a'.repeat(1e5).replace(/a/g, () => 'b'.repeat(1e4))",
	"normalize":          "'\\u1e9b\\u0323'.repeat(1e6).normalize('NFKD')",
	"async":              "(async () => { for(;;) await 0 })(); for(;;);",
	"eval":               "for(let i=0;;i++) eval('function f'+i+'(){}')",
}

func TestHostileScripts(t *testing.T) {
	tight := Limits{HeapBytes: 16 << 20, StackBytes: 1 << 20, Time: 100 * time.Millisecond}
	for name, source := range hostile {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			start := fixture.CPU()
			got := run(t, tight, source)
			if strings.HasPrefix(got, "error") && got != "error "+ErrOverdue.Error() &&
				got != "error "+ErrOutOfHeap.Error() {
				t.Errorf("%s", got)
			}
			if d := fixture.CPU() - start; d > 20*time.Second {
				t.Errorf("took %v", d)
			}
		})
	}
}

// A single call that never reaches a branch of the script, and needs no memory, ends too, wherever
// it is made.
func TestEndlessBuiltins(t *testing.T) {
	tight := Limits{HeapBytes: 32 << 20, StackBytes: 1 << 20, Time: 500 * time.Millisecond}
	// They are made before, or a busy machine could use the time up for them.
	const operands = `const text = 'a'.repeat(4e6), same = 'a'.repeat(4e6), part = 'b'.padStart(2e6, 'a');
		const marks = '\u0301'.repeat(2e5).padEnd(4e5, '\u0323');
		const compare = Function('a', 'b', 'a == b;'.repeat(5e4));`
	const endless = "Array.prototype.indexOf.call({ length: 2**53 - 1 }, 1)"
	for name, source := range map[string]string{
		"indexOf":         endless,
		"no prototype":    "const o = { length: 2**53 - 1, __proto__: null }; Array.prototype.lastIndexOf.call(o, 1)",
		"later memory":    "const a = new ArrayBuffer(2e6); Array.prototype.includes.call({ length: 2**53 - 1, __proto__: null }, 1)",
		"copyWithin":      "Array.prototype.copyWithin.call({ length: 2**53 - 1 }, 0, 1)",
		"sparse array":    "new Array(2**32 - 1).reverse()",
		"long texts":      "text.indexOf(part)",
		"split":           "text.split(part)",
		"combining marks": "marks.normalize()",
		"no branch":       "compare(text, same)",
		"catch":           "for (;;) try { " + endless + " } catch {}",
		"exception shown": "throw { toString() { return " + endless + " } }",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i := newTestIsolate(t)
			runIn(t, i, generous, operands)
			start := fixture.CPU()
			if got := runIn(t, i, tight, source); got != "error "+ErrOverdue.Error() ||
				!i.IsDead() || !i.TimedOut() {
				t.Errorf("%s, dead %v, timed out %v", got, i.IsDead(), i.TimedOut())
			}
			revoked := i.watchdog.memoryState.Load() == memoryRevoked
			fixture.Equal(t, revoked, Form() == PlainForm, "the memory was revoked")
			if d := fixture.CPU() - start; d > 20*time.Second {
				t.Errorf("took %v", d)
			}
		})
	}
}

// TestUncatchable: a script cannot continue after its time.
func TestUncatchable(t *testing.T) {
	tight := Limits{HeapBytes: 16 << 20, StackBytes: 1 << 20, Time: 50 * time.Millisecond}
	i := newTestIsolate(t)
	if got := runIn(t, i, tight,
		"globalThis.n = 0; try { for(;;); } catch { n = 1 } finally { n = 2 }"); got != "throws InternalError: interrupted" {
		t.Fatal(got)
	}
	if !i.TimedOut() {
		t.Error("the time-out is not reported")
	}
	fixture.Equal(t, runIn(t, i, generous, "n"), "0", "handlers ran after the time-out: n =")
	if i.TimedOut() {
		t.Error("the time-out sticks")
	}
}

// sweepScript uses the parser, regular expressions, JSON and the collector.
const sweepScript = `
const o = JSON.parse('{"a":[1,{"b":"c"}]}');
class A { #p = /(\d+)-(?<n>[a-z]+)/u; get q() { return this.#p.exec("12-ab")?.groups.n } }
eval("let x = (a, ...r) => { for (const y of r) a += y; return a }; x(1,2,3)");
const m = new Map([[1, [...'abc'].map(s => s.toUpperCase())]]);
function* g() { try { yield* [1,2] } finally { m.clear() } }
[...g()]; new Proxy({}, { get: () => 1 }).z; Promise.resolve(1).then(() => 2);
Array.from({ length: 300 }, (_, k) => g.bind(k, k));
(function f(n) { return n ? [f(n - 1)] : [] })(20);
new Function("a", "return a**2n")(3n) + "" + new A().q + JSON.stringify(o)`

func isFault(result string) bool { return strings.HasPrefix(result, "error "+ErrCrashed.Error()) }

// Runs one script under every kind of limit that is too low.
func TestLimitSweep(t *testing.T) {
	heapStep, stackStep := uint64(6<<10), uint64(8<<10)
	if !testing.Short() {
		heapStep, stackStep = 2<<10, 2<<10
	}
	try := func(l Limits) {
		if got := run(t, l, sweepScript); isFault(got) {
			t.Fatalf("%+v: %s", l, got)
		}
	}
	for heap := uint64(0); heap < 700<<10; heap += heapStep {
		try(Limits{HeapBytes: heap, StackBytes: 1 << 20, Time: time.Second})
	}
	for stack := uint64(0); stack < 256<<10; stack += stackStep {
		try(Limits{HeapBytes: 64 << 20, StackBytes: stack, Time: time.Second})
	}
}

// Looks for scripts and limits with which the engine faults, or ends the process.
func FuzzLimits(f *testing.F) {
	f.Add(uint32(300<<10), uint32(1<<20), sweepScript)
	f.Add(uint32(1<<20), uint32(4096), "JSON.parse('['.repeat(1e4))")
	f.Fuzz(func(t *testing.T, heap, stack uint32, source string) {
		got := run(t, Limits{
			HeapBytes: uint64(heap % (8 << 20)), StackBytes: uint64(stack % (2 << 20)),
			Time: 50 * time.Millisecond,
		}, source)
		if isFault(got) {
			t.Fatal(got)
		}
	})
}

func TestCancel(t *testing.T) {
	i := newTestIsolate(t)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	err := i.Run(ctx, generous, func() error {
		if !i.Eval("<test>", "for(;;);").IsException() {
			t.Error("a canceled script ended by itself")
		}
		return nil
	})
	if err != nil || !i.Canceled() || i.TimedOut() {
		t.Errorf("err %v, canceled %v, timed out %v", err, i.Canceled(), i.TimedOut())
	}
}

var panicking = Register(func(*Isolate, Value, []Value) Value { panic("boom") })

var namePanic = NewName("panicking")

// A fault inside Run ends only its isolate.
func TestFault(t *testing.T) {
	i := newTestIsolate(t)
	err := i.Run(context.Background(), generous, func() error {
		g := i.Global()
		i.Set(g, namePanic, i.NewFunction(panicking, namePanic, 0))
		i.Eval("<test>", "try { panicking() } catch {}")
		return nil
	})
	if !errors.Is(err, ErrCrashed) || !i.IsDead() {
		t.Fatalf("err %v, dead %v", err, i.IsDead())
	}
	fixture.Fails(t, i.Run(context.Background(), generous, func() error {
		return nil
	}), ErrCrashed, "a dead isolate runs")
	fixture.Equal(t, run(t, generous, "1+1"), "2", "another isolate answers")
}

// An access through a wild pointer is contained, too.
func TestBadAddress(t *testing.T) {
	i := newTestIsolate(t)
	err := i.Run(context.Background(), generous, func() error {
		*ptrAt[byte](i, 0xdead0000) = 1
		return nil
	})
	fixture.Equal(t, errors.Is(err, ErrCrashed), !HaltsWithoutFault(), err)
}

// No change by a script remains after a reset.
func TestReset(t *testing.T) {
	i := newTestIsolate(t)
	setup := `var n = 0; const m = new Map(); const big = new Uint8Array(1 << 20).fill(7);
function probe() { return JSON.stringify([n, m.size, typeof ({}).x, [].push.name, typeof extra, big[5], big.length]) }; 1`
	if got := runIn(t, i, generous, setup); got != "1" {
		t.Fatal(got)
	}
	fixture.Check(t, i.SaveBaseline())
	const pristine = `[0,0,"undefined","push","undefined",7,1048576]`
	tight := Limits{HeapBytes: 8 << 20, StackBytes: 1 << 20, Time: 50 * time.Millisecond}
	mess := `n = 5; m.set(1, 1); Object.prototype.x = 1; Array.prototype.push = function hm() {}; globalThis.extra = 1;
big.fill(1); Promise.resolve().then(() => n = 9); `
	for _, end := range []string{
		"0", "throw 1", "for(;;);", "(function f() { f() })()",
		"let a=[]; for(;;) a.push(new ArrayBuffer(1<<18))", "new ArrayBuffer(1<<21)",
	} {
		runIn(t, i, tight, mess+end)
		if got := runIn(t, i, generous, "probe()"); end != "0" && got == pristine {
			t.Logf("%q left no trace even without a reset", end)
		}
		i.Reset()
		fixture.Equal(t, runIn(t, i, generous, "probe()"), pristine, "after", end)
		i.Reset()
	}
}

// Isolates on several goroutines do not affect each other.
func TestManyIsolates(t *testing.T) {
	for range 8 {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			for k := range 5 {
				fixture.Equal(t, run(t, generous, "let s=0; for (let i=0;i<1000;i++) s+=i; s"),
					"499500", "run", k)
			}
		})
	}
}

// Memory of a deep recursion is freed.
func TestResetReturnsStack(t *testing.T) {
	i := newTestIsolate(t)
	fixture.Check(t, i.SaveBaseline())
	runIn(t, i, generous, "(function f() { f() })()")
	if !i.region.HasLargeStack() {
		t.Fatal("the recursion took little stack")
	}
	i.Reset()
	if i.region.HasLargeStack() {
		t.Error("the stack is kept")
	}
	fixture.Equal(t, runIn(t, i, generous, "1+1"), "2")
}

// A shared buffer has all the memory to which it can grow, and the limit counts that.
func TestSharedBuffersGrowWithinTheHeap(t *testing.T) {
	const grow = "const b = new SharedArrayBuffer(8, { maxByteLength: %d }); b.grow(b.maxByteLength);" +
		"const bytes = new Uint8Array(b), clean = bytes.every((x) => x == 0); bytes.fill(65); clean"
	i := newTestIsolate(t)
	fixture.Equal(t, runIn(t, i, generous, fmt.Sprintf(grow, 1<<20)), "true")
	fixture.Equal(t, i.HeapBytes() > 1<<20, true, "the heap has", i.HeapBytes())
	fixture.Equal(t, run(t, generous, fmt.Sprintf(grow, 1<<30)), "throws InternalError: out of memory")
	fixture.Equal(t, run(t, generous, "for (let k = 0; k < 300; k++) new SharedArrayBuffer(1 << 20); 1"), "1")
}

// The compiler numbers the blocks of a function in 16 bits, and would confuse them beyond that.
func TestTooManyScopes(t *testing.T) {
	const source = "eval('(function () {' + '{;}'.repeat(%d) + '{ let a = 1; { let b = 2; return (() => a + b)() } } })()')"
	fixture.Equal(t, run(t, generous, fmt.Sprintf(source, 40_000)), "3")
	fixture.Equal(t, run(t, generous, fmt.Sprintf(source, 65_533)), "error out of memory")
}
