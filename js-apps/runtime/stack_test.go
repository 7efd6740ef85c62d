package runtime

import (
	goruntime "runtime"
	"runtime/debug"
	"strings"
	"testing"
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
