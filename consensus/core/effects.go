package core

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"concordat/ledger"
)

// Message is a message between peers.
type Message = raftpb.Message

// Effects are the requests of the core, to be taken after every call. Appends are carried out in
// the order of the requests, over all calls. For the others no order matters.
type Effects struct {
	// Messages go to peers; losing one does no harm.
	Messages []*Message
	// Appends go to the append thread.
	Appends []*Append
	// Sign goes to the signer. There is never more than one.
	Sign *SignJob
	// Verify goes to the verifiers, which may work at the same time.
	Verify []*VerifyJob
	// Reads go to the goroutine that reads the ledger files.
	Reads []*ReadJob
	// Fetch goes to the goroutine that fetches entries from peers.
	Fetch *Fetch
	// Committed is the new commit point if it changed.
	Committed ledger.TxID
	// Snapshots are newly committed signature transactions at which a snapshot is due.
	Snapshots []ledger.TxID
	// Done has channels to close: their waiters then check again.
	Done []chan struct{}
	// WakeAt asks for a call of Wake at that time, if it is not zero.
	WakeAt time.Duration
	// RoleChanged says that role, view or leader changed.
	RoleChanged bool
	// GroupChanged says that the applied group changed.
	GroupChanged bool
}

// Append is work for the append thread: one step, done in order.
type Append struct {
	// Truncate, if set, first rolls the ledger back to TruncateTo.
	Truncate   bool
	TruncateTo ledger.Seqno
	// Segments are entries stored back to back, each segment to be written in one piece.
	Segments [][]byte

	seq       uint64 // counts from 1
	responses []*Message
}

// Bytes returns the number of bytes to write.
func (a *Append) Bytes() (n int) {
	for _, s := range a.Segments {
		n += len(s)
	}
	return n
}

// TakeEffects returns the effects since the last call, and clears them.
func (c *Core) TakeEffects() Effects {
	e := c.effects
	c.effects = Effects{}
	return e
}

// HasNoEffects reports whether TakeEffects would return nothing.
func (c *Core) HasNoEffects() bool {
	o := &c.effects
	return o.Sign == nil && o.WakeAt == 0 && len(o.Appends) == 0 && o.Committed.IsZero() &&
		len(o.Done) == 0 && len(o.Messages) == 0 && !o.RoleChanged && len(o.Snapshots) == 0 &&
		len(o.Verify) == 0 && len(o.Reads) == 0 && o.Fetch == nil && !o.GroupChanged
}
