package frontend

import (
	"fmt"
	"runtime"
	"strings"
)

// maxFrames bounds a stack in the log.
const maxFrames = 64

// Stack returns the functions and lines of the caller's stack, for the log. debug.Stack would also
// show their arguments, which may hold private data, and the host reads the log.
func Stack() string {
	callers := make([]uintptr, maxFrames)
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers)])
	var text strings.Builder
	for more := true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		fmt.Fprintf(&text, "%s\n\t%s:%d\n", f.Function, f.File, f.Line)
	}
	return text.String()
}

// findPanicSite returns the line outside Go's runtime at which the present panic began.
func findPanicSite() (file string, line int) {
	callers := make([]uintptr, maxFrames)
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers)])
	for more, belowPanic := true, false; more; {
		var f runtime.Frame
		f, more = frames.Next()
		inRuntime := strings.HasPrefix(f.Function, "runtime.") ||
			strings.HasPrefix(f.Function, "internal/runtime/")
		if belowPanic && !inRuntime {
			return f.File, f.Line
		}
		belowPanic = belowPanic || f.Function == "runtime.gopanic"
	}
	return "", 0
}
