package txtime

import (
	"concordat/ledger"
	"concordat/ledger/kv"
)

// MaxDrift is how far the ledger's time may be from an observer's clock, in milliseconds.
const MaxDrift = 60_000

// Drift compares the ledger's time with an observer's clock. A time in the future is always wrong.
// One in the past is wrong only if its transaction is known to be newer, so an observer that
// catches up finds nothing. One goroutine uses it.
type Drift struct {
	// The service had committed no more than markSeqno at markClock, which is 0 before any mark.
	markSeqno ledger.Seqno
	markClock int64

	seen   ledger.Seqno // the end of the state that was observed last
	behind int64        // of the last transaction that was newer than a mark
}

// Mark records the service's commit, for which the observer asked after it had read its clock. An
// older mark stays until the observer has seen what followed it.
func (d *Drift) Mark(committed ledger.Seqno, clock int64) {
	if d.markClock == 0 || d.seen > d.markSeqno || committed == d.markSeqno {
		d.markSeqno, d.markClock = committed, clock
	}
}

// Observe returns by how many seconds the ledger's time is ahead of the clock, or behind it if
// negative. It returns 0 within MaxDrift.
func (d *Drift) Observe(tx *kv.Tx, clock int64) (seconds int64) {
	recorded := Recorded(tx)
	seqno, _ := tx.Map(Table).Version(rowKey)
	if d.markClock != 0 && seqno > max(d.markSeqno, d.seen) {
		d.behind = d.markClock - recorded
	}
	d.seen = tx.Snapshot()
	d.behind = min(d.behind, clock-recorded) // the clock may have been set back since
	switch {
	case recorded-clock > MaxDrift:
		return (recorded - clock) / 1000
	case d.behind > MaxDrift:
		return -d.behind / 1000
	}
	return 0
}
