package testrun

import (
	"context"
	"log/slog"
	"strings"

	"concordat/node/tools/develop/dev/sourcemap"
)

// maxOutputBytes bounds what is kept of one test.
const maxOutputBytes = 1 << 20

// outputLog collects what scripts print. It is the slog.Handler of a test's service. Scripts run on
// the test's goroutine, and other lines are dropped, so it needs no lock.
type outputLog struct {
	maps  *sourcemap.Files
	lines []string
	bytes int
}

func (o *outputLog) add(line string) {
	if o.bytes > maxOutputBytes {
		return
	}
	o.bytes += len(line) + 1
	if o.bytes > maxOutputBytes {
		line = "the rest of this test's output is left out"
	}
	o.lines = append(o.lines, strings.TrimRight(line, "\n"))
}

func (o *outputLog) warn(warnings ...string) {
	for _, w := range warnings {
		o.add("warning: " + w)
	}
}

// Handle implements slog.Handler.
func (o *outputLog) Handle(_ context.Context, r slog.Record) error {
	tag, line, _ := strings.Cut(r.Message, " ")
	if tag == "[app]" || tag == "[js]" && r.Level >= slog.LevelWarn {
		line = strings.Replace(line, ":     at ", "\n    at ", 1) // the stack of an exception
		o.add(o.maps.Trace(ownFrames.ReplaceAllString(line, "")))
	}
	return nil
}

// Enabled implements slog.Handler.
func (o *outputLog) Enabled(context.Context, slog.Level) bool { return true }

// WithAttrs implements slog.Handler.
func (o *outputLog) WithAttrs([]slog.Attr) slog.Handler { return o }

// WithGroup implements slog.Handler.
func (o *outputLog) WithGroup(string) slog.Handler { return o }
