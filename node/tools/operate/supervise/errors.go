package supervise

import (
	"errors"
	"fmt"
)

// ErrRunning means that another supervisor, or the node by itself, runs in a folder.
var ErrRunning = errors.New("is up already")

// FolderError means that a folder has nothing that may run here, or lacks the node's command.
type FolderError struct{ error }

func (e FolderError) Unwrap() error { return e.error }

// FailedError is a process that has ended with an exit code other than 0.
type FailedError struct {
	// Process is "node" or "follower".
	Process string
	Code    int
	// LacksReason is set if its output does not end with a message of its own.
	LacksReason bool
}

func (e *FailedError) Error() string {
	advice := "its last line says why"
	if e.LacksReason {
		advice = "unless its launcher has said why, it was killed or has crashed, so check the system's log and the memory"
	}
	return fmt.Sprintf("the %s failed with exit code %d: %s", e.Process, e.Code, advice)
}
