package budget

import "concordat/ledger"

// writeBacklog is the part of an account for writes, whose memory stays until a later stage is done
// with them: commit, or the flush to the state's base.
type writeBacklog struct {
	level   func() int64
	drained func() ledger.Seqno
	// pending has the leases of sequenced writes, about in their order. Account.mu guards it.
	pending []pendingWrite
}

type pendingWrite struct {
	seqno ledger.Seqno
	lease Lease
}

// NewBacklog returns an account for writes that wait for a stage. level returns the bytes that
// wait, and drained the last transaction that has passed. Neither may block.
//
// The first half of the capacity is not metered, so that writes pay only for reading the level.
// Callers share the second half.
func NewBacklog(capacity int64, level func() int64, drained func() ledger.Seqno) *Account {
	a := NewAccount(capacity / 2)
	a.backlog = &writeBacklog{level: level, drained: drained}
	return a
}

// Metered reports whether a lease is needed now.
func (a *Account) Metered() bool { return a.backlog == nil || a.backlog.level() >= a.capacity }

// HoldUntil hands the lease of a backlog over to the write with that seqno. If that is rolled back,
// the lease ends with the write that takes its place.
func (l *Lease) HoldUntil(seqno ledger.Seqno) {
	if l.charged == 0 {
		return
	}
	a := l.account
	a.mu.Lock()
	defer a.mu.Unlock()
	a.backlog.pending = append(a.backlog.pending, pendingWrite{seqno, *l})
	l.charged = 0
}

// releaseDrained releases the leases of writes that have passed the stage. The caller holds mu.
func (a *Account) releaseDrained() {
	b := a.backlog
	if b == nil {
		return
	}
	for drained := b.drained(); len(b.pending) > 0 && b.pending[0].seqno <= drained; {
		a.setLeaseSize(&b.pending[0].lease, 0)
		b.pending = b.pending[1:]
	}
}
