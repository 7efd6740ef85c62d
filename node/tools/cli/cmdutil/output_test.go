package cmdutil

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestOnlyDataIsNotEscaped(t *testing.T) {
	var out, errs strings.Builder
	a := &App{Stdio: Stdio{Out: &out, Err: &errs}.Escaped()}
	text := func(w io.Writer) { fmt.Fprint(w, "\x1b[2J\n") }
	fixture.Check(t, errors.Join(a.Print(nil, text), a.PrintData(nil, text)))
	fixture.Equal(t, out.String(), "\\u001b[2J\n\x1b[2J\n")
	text(a.Err)
	a.ReportError("concordat", errors.New("no\u202e\nthe ledger is valid"))
	fixture.Equal(t, errs.String(), "\\u001b[2J\nconcordat: no\\u202e\n  the ledger is valid\n")
}
