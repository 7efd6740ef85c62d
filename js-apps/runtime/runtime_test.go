package runtime

import (
	"context"
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// generous is for scripts that must reach no limit, also on a busy machine.
var generous = Limits{HeapBytes: 100 << 20, StackBytes: 1 << 20, Time: time.Minute}

// run evaluates a script in a new isolate and returns String(result), or "throws X" for an
// exception.
func run(t testing.TB, l Limits, source string) string {
	t.Helper()
	i := fixture.Must(New())(t)
	defer i.Close()
	return runIn(t, i, l, source)
}

func runIn(t testing.TB, i *Isolate, l Limits, source string) string {
	t.Helper()
	var out string
	err := i.Run(context.Background(), l, func() error {
		v := i.Eval("<test>", source)
		if v.IsException() {
			i.ExtendLimits(100 * time.Millisecond)
			e := i.Exception()
			defer i.Free(e)
			text, ok := i.Text(e)
			if !ok {
				i.DropException()
			}
			out = "throws " + text
			return nil
		}
		defer i.Free(v)
		out, _ = i.Text(v)
		return nil
	})
	if err != nil {
		out = "error " + err.Error()
	}
	return out
}

func TestEval(t *testing.T) {
	for _, c := range []struct{ source, want string }{
		{"1+1", "2"},
		{"[3,1,2].sort().join()", "1,2,3"},
		{"x", "throws ReferenceError: 'x' is not defined"},
		{"let s=''; for (let i=0;i<1e5;i++) s+='é'; s.length", "100000"},
		{"typeof WeakRef + typeof SharedArrayBuffer + typeof Atomics", "undefinedfunctionobject"},
		{"new SharedArrayBuffer(8).byteLength", "8"},
		{"/(?<y>\\d{4})/.exec('in 2024').groups.y", "2024"},
		{"'\\ud83d\\ude00'", "😀"},
		{"'\\ud83d'", "\xed\xa0\xbd"},
		{"(123456789012345678901234567890n**2n).toString()", "15241578753238836750495351562536198787501905199875019052100"},
	} {
		fixture.Equal(t, run(t, generous, c.source), c.want, c.source)
	}
}

// Each way to make a BigInt leaves other bytes in its unused half. In the plain engine those decide
// whether sort calls its comparator.
func TestSortSkipsItsComparatorForEqualBigInts(t *testing.T) {
	const source = `
		const large = 2n ** 64n, makers = [() => 1n, () => BigInt(1), () => BigInt("1"),
			() => large + 1n - large, () => BigInt64Array.of(1n)[0], () => ~-2n, () => 3n >> 1n];
		const ones = () => makers.flatMap((make, k) =>
			[make(), [k].map(() => (Math.hypot(k, 0.1), make()))[0]]);
		let calls = 0;
		const compare = (a, b) => (calls++, a < b ? -1 : a > b ? 1 : 0);
		ones().sort(compare);
		ones().toSorted(compare);
		Array.prototype.sort.call({...ones(), length: 2 * makers.length}, compare);
		const needless = calls;
		[[2n, 1n], [1n, -1n], [2n, 1], [2.5, 1.5]].map((pair) => pair.sort(compare)).join(" ") +
			"; " + needless`
	order, calls, _ := strings.Cut(run(t, generous, source), "; ")
	fixture.Equal(t, order, "1,2 -1,1 1,2 1.5,2.5")
	if Form() != PlainForm {
		fixture.Equal(t, calls, "0", "calls for equal values")
	}
}

func TestLimits(t *testing.T) {
	tight := Limits{HeapBytes: 32 << 20, StackBytes: 1 << 20, Time: 300 * time.Millisecond}
	growing := Limits{HeapBytes: 4 << 20, StackBytes: 1 << 20, Time: time.Minute}
	fixture.Equal(t, run(t, growing, "let a=[]; for(;;) a.push({a})"),
		"throws InternalError: out of memory", "growing")
	for _, c := range []struct{ source, want string }{
		{"for(;;);", "throws InternalError: interrupted"},
		{"try { for(;;); } catch { 1 } finally { 2 }", "throws InternalError: interrupted"},
		{"function f() { return f() + 1 } f()", "throws InternalError: stack overflow"},
		{"new Uint8Array(1<<30)", "throws InternalError: out of memory"},
		{"'x'.repeat(1<<29)", "throws InternalError: out of memory"},
		{"/(a+)+$/.test('a'.repeat(40)+'b')", "throws InternalError: interrupted"},
		{"let b = new Uint8Array(2**20); for(;;) b.reverse()", "throws InternalError: interrupted"},
	} {
		start := fixture.CPU()
		limits := tight
		if !strings.HasSuffix(c.want, "interrupted") {
			limits.Time = generous.Time
		}
		fixture.Equal(t, run(t, limits, c.source), c.want, c.source)
		if d := fixture.CPU() - start; d > 3*time.Second {
			t.Errorf("%s took %v", c.source, d)
		}
	}
}

var nameWait = NewName("wait")

var waitAside = Register(func(i *Isolate, _ Value, _ []Value) Value {
	_ = i.WithClockPaused(func() error {
		for i.TimeLeft() > 0 {
			time.Sleep(time.Millisecond)
		}
		return nil
	})
	return Undefined
})

// The time of a host function in WithClockPaused does not count as the script's.
func TestPausedClock(t *testing.T) {
	i := newTestIsolate(t)
	err := i.Run(t.Context(), Limits{HeapBytes: 16 << 20, StackBytes: 1 << 20, Time: time.Second},
		func() error {
			global := i.Global()
			defer i.Free(global)
			i.Set(global, nameWait, i.NewFunction(waitAside, nameWait, 0))
			if v := i.Eval("t.js",
				"wait(); for (let k = 0; k < 2e4; k++); wait(); 1"); v.IsException() ||
				i.TimedOut() {
				t.Errorf("timed out: %v", i.TimedOut())
			}
			return nil
		})
	fixture.NoError(t, err)
}

// newTestIsolate returns one that ends with the test.
func newTestIsolate(t testing.TB) *Isolate {
	i := fixture.Must(New())(t)
	t.Cleanup(i.Close)
	return i
}
