// Package commitwait waits for a commit as long as the service works towards it. No fixed time
// fits: a small request, such as a deciding vote, may write an entry that takes minutes to cross
// the links between the nodes, and a service without a quorum should be reported soon.
package commitwait

import (
	"context"
	"fmt"
	"sync"
	"time"

	"concordat/consensus/wellness"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/base/silence"
	"concordat/node/nodeapi"
)

const (
	// Timeout is the usual time that a wait goes on without progress: two elections, by default.
	Timeout = 10 * time.Second
	// probeInterval is the time between two questions for the progress, and before the first.
	probeInterval = 2 * time.Second
	// heardWithin is how lately the primary must have heard of a node that counts as running.
	heardWithin = 3 * time.Second
	// transferTimeout bounds the time in which the nodes run and the commit point stands still.
	// CCF's nodes do not tell a large entry on a thin link from disks that are stuck.
	transferTimeout = 10 * time.Minute
)

// Service is what a wait needs of a client.Client.
type Service interface {
	GetJSON(ctx context.Context, path string, v any) error
	WaitCommitted(ctx context.Context, id ledger.TxID) error
}

// Wait is Service.WaitCommitted, but ends with a *silence.Error after timeout without progress.
// Meanwhile it tells report, unless that is nil, what it waits for.
func Wait(ctx context.Context, c Service, id ledger.TxID, timeout time.Duration,
	report func(string)) error {
	ctx, timer := silence.WithTimeout(ctx, timeout)
	defer timer.Stop()
	return silence.Explain(ctx, waitAndWatch(ctx, c, id, timer.Progress, report))
}

// WaitAtMost is Wait with a total time, whatever the service does.
func WaitAtMost(ctx context.Context, c Service, id ledger.TxID, timeout time.Duration,
	report func(string)) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return waitAndWatch(ctx, c, id, func() {}, report)
}

func waitAndWatch(ctx context.Context, c Service, id ledger.TxID, onProgress func(),
	report func(string)) error {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(silence.Mute(ctx))
	defer cancel()
	r := replication{id: id, movedAt: time.Now()}
	watcher.Go(func() {
		retry.Every(ctx, probeInterval, func(ctx context.Context) {
			var now nodeapi.Lag
			if c.GetJSON(ctx, nodeapi.LagPath, &now) != nil {
				return // a service that does not tell shows no progress
			}
			if reason := r.observe(now, time.Now()); reason != "" {
				onProgress()
				if report != nil {
					report(reason)
				}
			}
		})
	})
	return c.WaitCommitted(ctx, id)
}

// isRunning counts a node that only lacks entries, since it may be catching up.
func isRunning(n *nodeapi.Progress) bool {
	isStuck := n.IsDisabled() && n.Stalled.Part != wellness.Replication.String()
	return !n.Stopped && !isStuck && n.WasHeardWithin(heardWithin)
}

// replication follows the way of one transaction to the nodes.
type replication struct {
	id        ledger.TxID
	committed ledger.Seqno // 0 before the first observation
	movedAt   time.Time    // when the commit point last came nearer
}

// observe returns what the service is doing for the transaction, or "" if nothing.
func (r *replication) observe(l nodeapi.Lag, now time.Time) string {
	moved := r.committed != 0 && r.committed < l.Committed && r.committed < r.id.Seqno
	r.committed = max(r.committed, l.Committed)
	if moved {
		r.movedAt = now
		return fmt.Sprintf("transaction %s waits behind others: the service has committed up to %d",
			r.id, l.Committed)
	}
	var trusted, running, lacking int
	for _, n := range l.Nodes {
		if n.Status != tables.NodeTrusted {
			continue
		}
		trusted++
		if isRunning(&n) {
			running++
			if n.Seqno == nil || *n.Seqno < r.id.Seqno {
				lacking++
			}
		}
	}
	if trusted == 1 || 2*running <= trusted || lacking == 0 ||
		now.Sub(r.movedAt) >= transferTimeout {
		return ""
	}
	return fmt.Sprintf("transaction %s is on its way to %d of the %d nodes", r.id, lacking, trusted)
}
