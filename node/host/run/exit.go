// exit.go has the exit codes of a node's process.

package run

import (
	"errors"
	"fmt"
	"syscall"
)

// Exit codes. All commands of concordat give them the same meaning.
const (
	exitOK       = 0
	exitError    = 1
	exitUsage    = 2
	exitNotReady = 3
	// exitPermanent is for service managers only: another start would fail in the same way. It is
	// EX_CONFIG of sysexits.h, and no code with which Go ends a program.
	exitPermanent = 78
)

// ExitError is an error with an exit code of its own.
type ExitError struct {
	Code int
	Err  error
}

func (e *ExitError) Error() string { return e.Err.Error() }
func (e *ExitError) Unwrap() error { return e.Err }

func usageError(format string, args ...any) error {
	return &ExitError{exitUsage, fmt.Errorf(format, args...)}
}

func exitCode(err error) int {
	if e, ok := errors.AsType[*ExitError](err); ok {
		return e.Code
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		return exitNotReady
	}
	return exitError
}
