package channel

import (
	"fmt"
	"sync/atomic"
)

// Reason is the reason why a connection or a frame was dropped.
type Reason uint8

// Reasons. Snapshot names them.
const (
	ReasonHandshake Reason = iota // TLS failed: another version, no certificate, or other bytes
	ReasonTimeout                 // too slow for a step of the handshake
	ReasonBusy                    // too many handshakes at once
	ReasonEvidence                // evidence missing, malformed or not verified
	ReasonUnbound                 // valid evidence for another key
	ReasonUnproven                // the proof does not verify on this connection
	ReasonReflected               // this side's own challenge, proof or frame came back
	ReasonReplayed                // a frame counter that was used before
	ReasonGap                     // a frame counter that is too high
	ReasonOversize                // a length above the limit
	ReasonMalformed               // bytes that cannot be parsed
	ReasonForeign                 // not the dialled node, or another protocol
	ReasonUnknown                 // Admit: ErrUnknown
	ReasonRetired                 // Admit: ErrRetired, or a frame of a removed peer
	ReasonForbidden               // Admit: ErrForbidden, or a kind above the node's level
	ReasonRefused                 // Admit: any other error
	ReasonByPeer                  // the other side refused this node
	ReasonReplaced                // a newer connection of the same node replaced it
	// the receiver of a message reports that no honest peer sends it
	ReasonForged
	ReasonQueueFull    // a message to send was dropped: the queue is full
	ReasonNoConnection // a message to send was dropped: the peer cannot be reached
	numReasons
)

var reasonNames = [numReasons]string{
	"handshake", "timeout", "busy", "evidence", "unbound", "unproven", "reflected", "replayed",
	"gap", "oversize", "malformed",
	"foreign", "unknown", "retired", "forbidden", "refused", "refused_by_peer", "replaced",
	"forged", "queue_full", "no_connection",
}

// String returns the name of the reason in metrics.
func (r Reason) String() string {
	if r < numReasons {
		return reasonNames[r]
	}
	return fmt.Sprintf("reason %d", uint8(r))
}

// Metrics counts drops by reason. The zero value is ready; a nil one counts nothing. It is safe for
// concurrent use.
type Metrics struct{ dropped [numReasons]atomic.Uint64 }

// Drop counts one drop.
func (m *Metrics) Drop(r Reason) {
	if m != nil && r < numReasons {
		m.dropped[r].Add(1)
	}
}

// Add counts several drops with one reason.
func (m *Metrics) Add(r Reason, n int) {
	if m != nil && r < numReasons && n > 0 {
		m.dropped[r].Add(uint64(n))
	}
}

// Dropped returns the count of one reason.
func (m *Metrics) Dropped(r Reason) uint64 {
	if m == nil || r >= numReasons {
		return 0
	}
	return m.dropped[r].Load()
}

// Snapshot returns all counters by name, including those that are zero.
func (m *Metrics) Snapshot() map[string]uint64 {
	out := make(map[string]uint64, numReasons)
	for r := range numReasons {
		out[r.String()] = m.Dropped(r)
	}
	return out
}

// Fault is the reason why this side ended a connection. The text has no secret.
type Fault struct {
	Reason Reason
	Err    error
	// PeerReason is the other side's reason, if Reason is ReasonByPeer. The other side had proved
	// its key before.
	PeerReason Reason
	// RefusedBy is the node that refused. It has its endorsed certificate only if its reason is
	// that this node is unknown or retired.
	RefusedBy *Remote
}

// Error implements error.
func (f *Fault) Error() string { return f.Reason.String() + ": " + f.Err.Error() }

// Unwrap returns the cause.
func (f *Fault) Unwrap() error { return f.Err }

func faultf(r Reason, format string, args ...any) *Fault {
	return &Fault{Reason: r, Err: fmt.Errorf(format, args...)}
}
