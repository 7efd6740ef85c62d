package consensus

import (
	"time"

	"concordat/consensus/core"
	"concordat/ledger"
)

// latencySample is the transaction whose commit is measured; zero for none.
type latencySample struct {
	id    ledger.TxID
	since time.Duration
}

// startLatencySample begins to measure a transaction, unless another one is being measured. So the
// clock is read once a commit, not once a transaction. The caller holds the lock.
func (r *Replica) startLatencySample(id ledger.TxID) {
	if r.cfg.Meter != nil && r.mu.sample.id.IsZero() {
		r.mu.sample = latencySample{id, r.now()}
	}
}

// reportRoleAndLatency reports a new primary to the meter, and the commit of the sampled
// transaction. The caller holds the lock.
func (r *Replica) reportRoleAndLatency(before, now core.Role) {
	if r.cfg.Meter == nil {
		return
	}
	if now.Leader != 0 && (now.Leader != before.Leader || now.View != before.View) {
		r.cfg.Meter.PrimaryChanged()
	}
	if r.mu.sample.id.IsZero() {
		return
	}
	switch r.mu.core.TxStatus(r.mu.sample.id) {
	case core.StatusPending:
		return
	case core.StatusCommitted:
		r.cfg.Meter.Committed(r.now() - r.mu.sample.since)
	}
	r.mu.sample = latencySample{} // otherwise it was rolled back
}

// reportAppendLatency reports to the meter how long the disk took for a batch.
func (r *Replica) reportAppendLatency(batch []core.DiskWork, began time.Duration) {
	if r.cfg.Meter == nil {
		return
	}
	bytes := 0
	for _, w := range batch {
		if w.Append != nil {
			bytes += w.Append.Bytes()
		}
	}
	if bytes > 0 {
		r.cfg.Meter.Persisted(bytes, r.now()-began)
	}
}
