package sourceplan

import (
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/base/escape"
)

// ErrRefused: something is not what the service signed, or not what the follower verified.
var ErrRefused = errors.New("refused")

// FaultKind tells what is wrong with a source.
type FaultKind string

// The kinds of faults. Package follow exports and explains them.
const (
	Unreachable FaultKind = "unreachable"
	Stalls      FaultKind = "stalls"
	Lies        FaultKind = "lies"
	Foreign     FaultKind = "foreign"
	Differs     FaultKind = "differs"
	Undecided   FaultKind = "undecided"
	Drops       FaultKind = "drops"
)

// Fault is what a source did wrong. It does not change once a Source has it.
type Fault struct {
	Kind FaultKind
	Text string // one line that is safe to print
	// Entry is the source's own transaction, if it differs or drops. It is not verified.
	Entry        []byte
	firstDropped ledger.Seqno // of a Drops fault
}

// maxFaultText bounds the text of a fault, which may quote a source.
const maxFaultText = 600

// NewFault returns a fault whose text is bounded and escaped.
func NewFault(kind FaultKind, format string, args ...any) *Fault {
	text := fmt.Sprintf(format, args...)
	return &Fault{Kind: kind, Text: escape.Line(text[:min(len(text), maxFaultText)])}
}

// StallFault returns the fault of a source that withholds entries up to a seqno that it claims.
func StallFault(claimed ledger.Seqno) *Fault {
	return NewFault(Stalls, "it says that it has entries up to %d, but does not send them", claimed)
}

// DropFault returns a copy of a fault as one of the kind Drops: the source lacks the transactions
// from a seqno on.
func DropFault(f *Fault, from ledger.Seqno) *Fault {
	return &Fault{Kind: Drops, Text: f.Text, Entry: f.Entry, firstDropped: from}
}

func (f *Fault) Error() string { return f.Text }

// Is makes a fault an ErrRefused, unless it may pass by itself.
func (f *Fault) Is(target error) bool {
	return target == ErrRefused && !IsTransient(f) && f.Kind != Undecided
}

// IsTransient reports whether an honest node may have a fault for a while.
func IsTransient(f *Fault) bool { return f.Kind == Unreachable || f.Kind == Stalls }
