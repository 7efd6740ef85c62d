package txtime

import (
	"slices"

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

	seen ledger.Seqno // the end of the state that was observed last
	// behind is of the last recorded time, and of the last signature, that were newer than a mark.
	behind [2]int64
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
	recordedAt, _ := tx.Map(Table).Version(rowKey)
	signed, signedAt := Signed(tx)
	times, seqnos := [2]int64{Recorded(tx), signed}, [2]ledger.Seqno{recordedAt, signedAt}
	for i, millis := range times {
		if d.markClock != 0 && seqnos[i] > max(d.markSeqno, d.seen) {
			d.behind[i] = d.markClock - millis
		}
		d.behind[i] = min(d.behind[i], clock-millis) // the clock may have been set back since
	}
	d.seen = tx.Snapshot()
	switch ahead, behind := slices.Max(times[:])-clock, slices.Max(d.behind[:]); {
	case ahead > MaxDrift:
		return ahead / 1000
	case behind > MaxDrift:
		return -behind / 1000
	}
	return 0
}
