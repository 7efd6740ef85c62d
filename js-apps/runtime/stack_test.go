package runtime

import (
	"fmt"
	goruntime "runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// In each kind of recursion the goroutine's stack stays within what the Meter is charged for it. At
// maxFrames that is far below Go's own limit.
func TestGoStackAtTheLimit(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would shrink the stack
	limits := generous
	limits.StackBytes = 440 << 10 // Go doubles stacks: these frames may take 16 MiB
	allowed := stackBytesToFrames(limits.StackBytes) * frameBytes
	for _, source := range []string{
		"(function f() { f() })()",
		"({ get x() { return this.x } }).x",
		"(function f() { [1, 2].sort(f) })()",
		"(function f() { 'a'.replace(/a/, f) })()",
		"[...(function* f() { yield* f() })()]",
		"let p = {}; for (let k = 0; k < 3000; k++) p = new Proxy(p, {}); p.x",
		"let a = []; for (let k = 0; k < 3000; k++) a = [a]; JSON.stringify(a)",
		"JSON.parse('['.repeat(3000))",
		"eval('('.repeat(3000))",
		"new RegExp('(?:'.repeat(3000))",
	} {
		var before, after goruntime.MemStats
		result := make(chan string)
		i := newTestIsolate(t)
		goruntime.ReadMemStats(&before)
		go func() {
			got := runIn(t, i, limits, source)
			goruntime.ReadMemStats(&after)
			result <- got
		}()
		got := <-result
		used := int64(after.StackInuse - before.StackInuse)
		t.Logf("%5d KiB: %s", used>>10, source)
		if !strings.Contains(got, "stack overflow") || used > int64(allowed) {
			t.Errorf("%s: %s, with %d of %d bytes", source, got, used, allowed)
		}
	}
}

// manyVariables declares n variables.
func manyVariables(n int) string {
	return "var " + joinN(n, func(k int) string { return fmt.Sprint("a", k) }) + ";"
}

// However a script comes by large frames, they take about as much as the limit allows small ones.
// Afterwards the script has its whole stack again.
func TestLargeFramesCount(t *testing.T) {
	const variables = 8000
	function := "(function f() { " + manyVariables(variables) + " depth++; f() })"
	for name, source := range map[string]string{
		"variables":     function + "()",
		"parameters":    "(function f(" + manyVariables(variables)[4:len(manyVariables(variables))-1] + ") { depth++; f() })()",
		"operands":      "(function f() { depth++; f(" + strings.Repeat("1,", variables) + ") })()",
		"inner":         "(() => () => " + function + ")()()()",
		"direct eval":   "eval('" + function + "()')",
		"indirect eval": "(0, eval)('" + function + "')()",
		"new Function":  "Function('return " + function + "')()()",
		"bound":         fmt.Sprintf("const g = (() => { depth++; g() }).bind(0, ...Array(%d)); g()", variables),
	} {
		i := newTestIsolate(t)
		got := runIn(t, i, generous, "var depth = 0, thrown; try { "+source+" } catch (e) { thrown = e }"+
			"thrown + ' ' + (function small(n) { return n && 1 + small(n - 1) })(4000)")
		fixture.Equal(t, got, "InternalError: stack overflow 4000", name)
		fixture.Equal(t, i.Usage().Aborted, true, name, "differs from earlier releases")
		depth := fixture.Must(strconv.Atoi(runIn(t, i, generous, "depth")))(t)
		const allowed = framesPerMiB * bytesPerExtraFrame
		bytes := depth * variables * 16
		if bytes < allowed*9/10 || bytes > allowed+maxBytesBetweenPolls {
			t.Errorf("%s: %d calls took %d bytes", name, depth, bytes)
		}
	}
}

// Code from another isolate, and code of the baseline, is known for its frames too.
func TestLargeFramesOfCompiledModules(t *testing.T) {
	source := []byte("globalThis.depth = 0; globalThis.f = () => { " + manyVariables(8000) + " depth++; f() }")
	var code []byte
	compiler, i := newTestIsolate(t), newTestIsolate(t)
	fixture.Check(t, compiler.Run(t.Context(), generous, func() error {
		code, _ = compiler.WriteModule(compiler.CompileModule("/m.js", source))
		return nil
	}))
	fixture.Check(t, i.Run(t.Context(), generous, func() error {
		i.Evaluate(i.ReadModule(code))
		return i.SaveBaseline()
	}))
	i.Reset()
	fixture.Equal(t, runIn(t, i, generous, "try { f() } catch {} depth < 120"), "true")
}

// Early polls change no count of steps: auditors repeat scripts that earlier releases ran.
func TestLargeFramesCostNoSteps(t *testing.T) {
	limits := generous
	limits.Steps = 1 << 30
	steps := func(variables int) uint64 {
		i := newTestIsolate(t)
		runIn(t, i, limits, "function large() { "+manyVariables(variables)+" }")
		runIn(t, i, limits, "for (let k = 0; k < 12345; k++) if (k % 1000 == 0) /(a+)+b/.test('a'.repeat(12))")
		return i.Usage().Steps
	}
	fixture.Equal(t, steps(9000), steps(1))
}
