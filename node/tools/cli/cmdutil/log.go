// log.go is for commands that run until they are stopped. Nothing that happens to the reader of
// their messages may stop or end them.

package cmdutil

import (
	"io"
	"os"

	"concordat/node/host/outputs"
)

// DetachLog puts an outputs.Log below standard error, and returns it. Call it before other
// goroutines use the App.
func (a *App) DetachLog() *outputs.Log {
	log := outputs.Detach(Unescaped(a.Err))
	a.Err = escapingWriter{log}
	return log
}

// DetachOutput is DetachLog for a command whose standard output is a log too.
func (a *App) DetachOutput() {
	a.DetachLog()
	if isOneStream(Stream(a.Out), Stream(a.Err)) {
		a.Out = a.Err // so that their lines stay in order
	} else {
		a.Out = outputs.Detach(a.Out)
	}
}

func isOneStream(a, b io.Writer) bool {
	stat := func(w io.Writer) (info os.FileInfo) {
		if f, ok := w.(*os.File); ok {
			info, _ = f.Stat() // nil is no file's
		}
		return info
	}
	return os.SameFile(stat(a), stat(b))
}

// FlushLogs gives the last lines of a command a few seconds to be written.
func (a *App) FlushLogs() {
	for _, w := range []io.Writer{a.Out, a.Err} {
		if log, ok := Unescaped(w).(*outputs.Log); ok {
			log.Flush()
		}
	}
}

// Stream returns the writer below all that this package puts on top of one.
func Stream(w io.Writer) io.Writer {
	switch top := w.(type) {
	case *StickyErrWriter:
		return Stream(top.Writer)
	case escapingWriter:
		return Stream(top.Writer)
	case *outputs.Log:
		return Stream(top.Destination())
	}
	return w
}
