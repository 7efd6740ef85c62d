// report.go tells all nodes how far a pending one is, because any of them may be the next primary.

package transfer

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/silence"
	"concordat/node/cluster/peer"
)

const (
	// reportTimeout ends a report to a silent node. A new connection between sites may take 4 s.
	reportTimeout = 10 * time.Second
	// maxReportInterval repeats a report while the prefetch waits for a node or for a large entry.
	maxReportInterval = time.Second
)

// reporter has a goroutine for each node, so that a silent one delays neither the prefetch nor the
// reports to the others.
type reporter struct {
	cluster Cluster
	running sync.WaitGroup

	mu   sync.Mutex
	held ledger.Seqno
	wake map[peer.Address]chan struct{} // closed when the node is not known any more
}

// report sends a seqno to some nodes, and again until ctx ends. It does not block.
func (r *reporter) report(ctx context.Context, nodes []peer.Address, held ledger.Seqno) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held = held
	for a, wake := range r.wake {
		if !slices.Contains(nodes, a) {
			close(wake)
			delete(r.wake, a)
			continue
		}
		select {
		case wake <- struct{}{}:
		default:
		}
	}
	for _, a := range nodes {
		if r.wake[a] == nil {
			wake := make(chan struct{}, 1)
			r.wake[a] = wake
			r.running.Go(func() { r.reportTo(ctx, a, wake) })
		}
	}
}

func (r *reporter) reportTo(ctx context.Context, a peer.Address, wake <-chan struct{}) {
	for known := true; known; {
		r.mu.Lock()
		request := binary.LittleEndian.AppendUint64(nil, r.held)
		r.mu.Unlock()
		call, timer := silence.WithTimeout(ctx, reportTimeout)
		_ = r.cluster.Call(call, a, peer.KindProgress, request, func([]byte) error { return nil })
		timer.Stop()
		select {
		case <-ctx.Done():
			return
		case _, known = <-wake:
		case <-time.After(maxReportInterval):
		}
	}
}
