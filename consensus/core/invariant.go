package core

import "fmt"

// InvariantError is a broken invariant: the core has found that it, the raft library or the disk
// did something that must never happen. The core panics with it, the shell catches it, and the node
// ends, since its next messages could be wrong.
type InvariantError struct{ What string }

// Error returns one sentence for the operator.
func (b *InvariantError) Error() string {
	return "consensus stopped itself because an invariant is broken: " + b.What
}

// invariant stops the core unless ok. what names the invariant as in DESIGN.md.
func invariant(ok bool, what string) {
	if !ok {
		panic(&InvariantError{What: what})
	}
}

// panicBroken stops the core with a formatted message.
func panicBroken(format string, args ...any) {
	panic(&InvariantError{What: fmt.Sprintf(format, args...)})
}

// raftLogger turns the raft library's own assertions into broken invariants, and drops its other
// output. All that matters there also appears as a change of role.
type raftLogger struct{}

func (raftLogger) Debug(...any)            {}
func (raftLogger) Debugf(string, ...any)   {}
func (raftLogger) Info(...any)             {}
func (raftLogger) Infof(string, ...any)    {}
func (raftLogger) Warning(...any)          {}
func (raftLogger) Warningf(string, ...any) {}
func (raftLogger) Error(...any)            {}
func (raftLogger) Errorf(string, ...any)   {}

func (raftLogger) Fatal(v ...any)            { panicBroken("raft: %s", fmt.Sprint(v...)) }
func (raftLogger) Fatalf(f string, v ...any) { panicBroken("raft: "+f, v...) }
func (raftLogger) Panic(v ...any)            { panicBroken("raft: %s", fmt.Sprint(v...)) }
func (raftLogger) Panicf(f string, v ...any) { panicBroken("raft: "+f, v...) }
