// output.go escapes all that commands write. Messages and text output are always escaped. Data,
// such as the body of a response, is escaped on a terminal, and goes to a file or a pipe byte for
// byte.

package cmdutil

import (
	"io"

	"concordat/ledger/base/escape"
)

// escapingWriter writes what escape.Output makes of each write.
type escapingWriter struct{ io.Writer }

func (e escapingWriter) Write(b []byte) (int, error) {
	if _, err := e.Writer.Write(escape.Output(b)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Escaped returns streams through which no text can steer a terminal.
func (s Stdio) Escaped() Stdio {
	s.Err = escapingWriter{s.Err}
	if _, ok := terminalFD(s.Out); ok {
		s.Out = escapingWriter{s.Out}
	}
	return s
}

// Unescaped returns the stream below Escaped, for a log that does its own escaping.
func Unescaped(w io.Writer) io.Writer {
	if e, ok := w.(escapingWriter); ok {
		return e.Writer
	}
	return w
}
