// output.go is the one place where commands write. Messages and text for people are always escaped.
// Data, such as the body of an answer, is escaped on a terminal, and goes to a file or a pipe byte
// for byte.

package cmdutil

import (
	"io"

	"concordat/ledger/base/escape"
)

// escaper writes what escape.Output makes of each write.
type escaper struct{ io.Writer }

func (e escaper) Write(b []byte) (int, error) {
	if _, err := e.Writer.Write(escape.Output(b)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Escaped returns streams through which no text can steer a terminal.
func (s Stdio) Escaped() Stdio {
	s.Err = escaper{s.Err}
	if _, ok := terminalOf(s.Out); ok {
		s.Out = escaper{s.Out}
	}
	return s
}

// Unescaped returns the stream below Escaped, for a log that does its own escaping.
func Unescaped(w io.Writer) io.Writer {
	if e, ok := w.(escaper); ok {
		return e.Writer
	}
	return w
}
