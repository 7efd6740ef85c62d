// Package cmdutil is shared by all commands: their input and output, the printing of results as
// text or JSON, and the exit codes of errors. It knows no command.
package cmdutil

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/host/run"
	"concordat/node/tools/recover/backup"
)

// Exit codes, the same for every command.
const (
	ExitOK       = 0
	ExitError    = 1
	ExitUsage    = 2
	ExitNotReady = 3 // not ready, or not committed
	ExitRefused  = 4 // verification failed
	ExitBehind   = 5 // a backup is gone, or lacks more than it may
)

// Stdio has the input and output of a command, so that tests can run it in process.
type Stdio struct {
	In  io.Reader
	Out io.Writer
	Err io.Writer
}

// StickyErrWriter remembers that a write failed. Text output takes many small writes, which are not
// checked one by one. But a redirected file that is incomplete must be an error.
type StickyErrWriter struct {
	io.Writer
	err error
}

func (s *StickyErrWriter) Write(b []byte) (int, error) {
	n, err := s.Writer.Write(b)
	if s.err == nil {
		s.err = err
	}
	return n, err
}

// Err returns the first failure.
func (s *StickyErrWriter) Err() error { return s.err }

// StopSignals returns the signals that stop a command: those that stop a node.
func StopSignals() []os.Signal { return run.ShutdownSignals() }

// CancelOnSignal returns a context that is cancelled by a signal that stops a command, so that a
// long run can end between two files. ctx may be nil.
func CancelOnSignal(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx == nil {
		ctx = context.Background()
	}
	return signal.NotifyContext(ctx, StopSignals()...)
}

// App is one invocation of the binary, as its commands see it.
type App struct {
	Stdio
	Env    func(string) string
	Output string // "text", "json" or "id"
	// IsForCCF is the flag of AddCCFFlag.
	IsForCCF bool
	// RefusalHint follows the text of a failed verification, if there is one.
	RefusalHint string

	files namedFiles
}

// Usagef returns an error about a command line that cannot be understood.
func Usagef(format string, args ...any) error { return UsageError(fmt.Errorf(format, args...)) }

// UsageError marks any error as one of the command line.
func UsageError(err error) error { return &run.ExitError{Code: ExitUsage, Err: err} }

// NotReady marks an error as one that may pass later.
func NotReady(err error) error { return &run.ExitError{Code: ExitNotReady, Err: err} }

// Refused marks an error as a failed verification.
func Refused(err error) error { return &run.ExitError{Code: ExitRefused, Err: err} }

// Behind marks an error as that of a backup that lacks more than its limit.
func Behind(err error) error { return &run.ExitError{Code: ExitBehind, Err: err} }

// WithCopyExitCode adds the exit code to an error of copying a ledger, by a backup or a follower.
func WithCopyExitCode(err error) error {
	switch {
	case errors.Is(err, backup.ErrRefused):
		return Refused(err)
	case errors.Is(err, backup.ErrBusy):
		return NotReady(err)
	case errors.Is(err, context.Canceled):
		return NotReady(fmt.Errorf("interrupted: run the command again to go on: %w", err))
	}
	return err
}

// ExitCode returns the exit code of an error. A service that cannot be reached or is not open yet
// is not ready: a later call may succeed.
func ExitCode(err error) int {
	if c, ok := errors.AsType[*run.ExitError](err); ok {
		return c.Code
	}
	if errors.Is(err, client.ErrUnknown) {
		return ExitError // whatever the last attempt met, an earlier one may have written
	}
	var s *client.ServiceError
	unavailable := errors.As(err, &s) && s.Status == http.StatusServiceUnavailable
	if unavailable || isNotOpen(err) || errors.Is(err, syscall.ECONNREFUSED) ||
		errors.Is(err, client.ErrInvalid) {
		return ExitNotReady
	}
	return ExitError
}

func isNotOpen(err error) bool {
	var s *client.ServiceError
	return errors.As(err, &s) && s.Code == "FrontendNotOpen"
}

// ErrReported ends a command whose output says what failed, and must keep its last line.
var ErrReported = errors.New("the output says what failed")

// ReportError prints the error once, in the requested form, and returns the exit code. command is
// the command's path, for the hint to --help.
func (a *App) ReportError(command string, err error) int {
	code := ExitCode(err)
	text := err.Error()
	switch {
	case errors.Is(err, ErrReported) && !a.JSON():
		return code
	case code == ExitUsage:
		text += fmt.Sprintf("; see `%s --help`", command)
	case code == ExitRefused && a.RefusalHint != "":
		text += ". " + a.RefusalHint
	case errors.Is(err, client.ErrUnknown): // the error ends with its own advice
	case errors.Is(err, syscall.ECONNREFUSED):
		text += ": is the service running there? Name its address with --url"
	case isNotOpen(err):
		text += " The service is not ready yet: try again once GET /node/ready/gov answers 204"
	}
	if a.JSON() {
		_ = writeJSON(a.Err, map[string]any{"error": text, "exit_code": code}, "")
	} else {
		fmt.Fprintf(a.Err, "concordat: %s\n", escape.Message(text))
	}
	return code
}

// Warn prints warnings on standard error.
func (a *App) Warn(warnings ...string) {
	for _, w := range warnings {
		fmt.Fprintf(a.Err, "concordat: warning: %s\n", escape.Message(w))
	}
}

// Say prints one line on standard error.
func (a *App) Say(text string) { fmt.Fprintln(a.Err, escape.Line(text)) }

// JSON reports whether results are wanted as JSON.
func (a *App) JSON() bool { return a.Output == "json" }

// CreatedResult is a result that has an id: a proposal, a key, a transaction.
type CreatedResult interface{ CreatedID() string }

// createsAnnotation marks commands whose result is Made.
const createsAnnotation = "makes"

// AllowIDOutput lets a command print only the id of what it made.
func AllowIDOutput(c *cobra.Command) *cobra.Command {
	c.Annotations = map[string]string{createsAnnotation: "id"}
	return c
}

// ValidateOutput refuses what --output does not know, before the command does anything.
func (a *App) ValidateOutput(c *cobra.Command) error {
	switch {
	case a.Output == "text", a.JSON():
		return nil
	case a.Output != "id":
		return Usagef("--output %q: want text, json or id", a.Output)
	case c.Annotations[createsAnnotation] == "":
		return Usagef("--output id: %s creates nothing that has an id", c.CommandPath())
	}
	return nil
}

// Print writes v as JSON, or lets text write its text form, or writes its id alone.
func (a *App) Print(v any, text func(io.Writer)) error {
	return a.PrintData(v, func(w io.Writer) { text(escapingWriter{w}) })
}

// PrintData is Print for data that a file or a pipe must get byte for byte.
func (a *App) PrintData(v any, text func(io.Writer)) error {
	if made, ok := v.(CreatedResult); ok && a.Output == "id" {
		_, err := fmt.Fprintln(a.Out, escape.Line(made.CreatedID()))
		return err
	}
	if a.JSON() {
		return writeJSON(a.Out, v, "  ")
	}
	text(a.Out)
	return nil
}

// writeJSON writes a value so that none of its strings can steer a terminal.
func writeJSON(w io.Writer, v any, indent string) error {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", indent)
	if err := e.Encode(v); err != nil {
		return err
	}
	_, err := w.Write(escape.JSON(b.Bytes()))
	return err
}

// FormatTxID returns a transaction id, or "" for none.
func FormatTxID(id ledger.TxID) string {
	if id.IsZero() {
		return ""
	}
	return id.String()
}

// ShortID returns the part of an id that people compare.
func ShortID(id string) string {
	if len(id) <= 8 {
		return id
	}
	return id[:8] + "…"
}
