package cmdutil

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"

	"concordat/ledger/base/escape"
)

// terminalFD returns the descriptor of a stream that is a terminal.
func terminalFD(stream any) (fd int, ok bool) {
	if w, is := stream.(io.Writer); is {
		stream = Stream(w)
	}
	f, ok := stream.(*os.File)
	if !ok {
		return 0, false
	}
	return int(f.Fd()), term.IsTerminal(int(f.Fd()))
}

// OnTerminal reports whether results go to a terminal.
func (a *App) OnTerminal() bool {
	_, ok := terminalFD(a.Out)
	return ok
}

// TerminalColumns returns the width of the terminal behind a stream, or 0 if there is none.
func TerminalColumns(w io.Writer) (columns int) {
	if fd, ok := terminalFD(w); ok {
		columns, _, _ = term.GetSize(fd)
	}
	return columns
}

// CanPrompt reports whether a person would see a question and could answer it.
func (a *App) CanPrompt() bool {
	_, in := terminalFD(a.In)
	_, out := terminalFD(a.Err)
	return in && out
}

// Advise ends a command with its verdict and the next step, for a person: it writes them to
// standard error, and only if that is a terminal. Scripts may take the last line of both streams
// for the result, and cron mails whatever a job prints.
func (a *App) Advise(format string, args ...any) {
	if _, ok := terminalFD(a.Err); ok && !a.JSON() {
		fmt.Fprintf(a.Err, "\n"+format+"\n", args...)
	}
}

// ShellWord returns a name as one word on one line, for a command line in Advise.
func ShellWord(name string) string { return escape.Line(ShellQuote(name)) }

// Confirm asks a question on standard error. Any answer but y or yes is a no.
func (a *App) Confirm(ctx context.Context, question string) bool {
	word := strings.ToLower(a.ask(ctx, question+" [y/N] "))
	return word == "y" || word == "yes"
}

// ask prints a prompt on standard error, and returns the typed line, or "" if the context ends.
func (a *App) ask(ctx context.Context, prompt string) string {
	fmt.Fprint(a.Err, prompt)
	answer := make(chan string, 1)
	go func() { // ends with the line, or with the program
		line, _ := bufio.NewReader(a.In).ReadString('\n')
		answer <- strings.TrimSpace(line)
	}()
	select {
	case line := <-answer:
		return line
	case <-ctx.Done():
		return ""
	}
}

// continuationMark begins the further rows of a line that is too long for the terminal.
const continuationMark = "  ↪ "

// minColumns is the narrowest terminal for which lines are wrapped.
const minColumns = 20

// PrintWrapped is Print for text that others wrote. On a terminal it wraps long lines itself and
// marks their further rows, so that the end of a line cannot pass for a line of its own.
func (a *App) PrintWrapped(v any, text func(io.Writer)) error {
	return a.Print(v, func(w io.Writer) {
		var all strings.Builder
		text(&all)
		fmt.Fprint(w, wrapLines(all.String(), TerminalColumns(a.Out)))
	})
}

// wrapLines breaks lines at a number of columns, after a space if one is near.
func wrapLines(text string, columns int) string {
	if columns < minColumns {
		return text
	}
	var out strings.Builder
	for line := range strings.Lines(text) {
		for width := columns; ; width = columns - utf8.RuneCountInString(continuationMark) {
			end := firstRowLength(line, width)
			if out.WriteString(line[:end]); end == len(line) {
				break
			}
			out.WriteString("\n" + continuationMark)
			line = line[end:]
		}
	}
	return out.String()
}

// firstRowLength returns the length of the first row of a line. A character that may be wide counts
// twice.
func firstRowLength(line string, width int) int {
	const firstWide = 0x1100
	space := 0
	for i, r := range strings.TrimSuffix(line, "\n") {
		if width--; r >= firstWide {
			width--
		}
		if width < 0 && space > i/2 {
			return space
		} else if width < 0 {
			return i
		}
		if r == ' ' {
			space = i + 1
		}
	}
	return len(line)
}
