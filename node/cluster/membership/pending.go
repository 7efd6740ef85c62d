package membership

import (
	"sync"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// PendingNodes remembers when each node that waits for the members' vote was last heard of. The
// zero value is ready. It is safe for concurrent use.
type PendingNodes struct {
	mu       sync.Mutex
	lastSeen map[string]time.Time
}

// MarkSeen notes a sign of life of a node that has a row.
func (p *PendingNodes) MarkSeen(id string, at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lastSeen == nil {
		p.lastSeen = map[string]time.Time{}
	}
	if at.After(p.lastSeen[id]) {
		p.lastSeen[id] = at
	}
}

// SeenWithin reports whether a node was heard of within this time. One that waits and that this
// node never heard of counts from now on, because an earlier primary may have heard of it.
func (p *PendingNodes) SeenWithin(id string, waits bool, now time.Time, within time.Duration) bool {
	p.mu.Lock()
	at, ok := p.lastSeen[id]
	p.mu.Unlock()
	if !ok && waits {
		p.MarkSeen(id, now)
		return true
	}
	return now.Sub(at) < within
}

// Expired returns the waiting nodes that were not heard of for this long. A node that this one
// never heard of counts from now on, because an earlier primary may have heard of it.
func (p *PendingNodes) Expired(now time.Time, waiting []string,
	timeout time.Duration) (gone []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	lastSeen := map[string]time.Time{}
	for _, id := range waiting {
		at, ok := p.lastSeen[id]
		if !ok {
			at = now
		}
		if lastSeen[id] = at; now.Sub(at) >= timeout {
			gone = append(gone, id)
		}
	}
	p.lastSeen = lastSeen
	return gone
}

// Reset forgets everything. A node that is not the primary calls it, because its knowledge would
// be outdated when it becomes one.
func (p *PendingNodes) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.lastSeen)
}

// PendingNodeIDs returns the nodes about which members have not decided, by their rows.
func PendingNodeIDs(tx *kv.Tx) (ids []string) {
	tables.Bytes{Name: tables.NodesInfo}.Each(tx, func(id string, value []byte) bool {
		var row tables.NodeInfo
		if jsondoc.Unmarshal(value, &row) == nil && row.Status == tables.NodePending {
			ids = append(ids, id)
		}
		return true
	})
	return ids
}

// RemovePendingNodes deletes the rows of nodes that still wait. The transaction depends on the rows
// that it read, so that an earlier vote wins.
func RemovePendingNodes(tx *kv.Tx, ids []string) (removed []string, err error) {
	for _, id := range ids {
		row, ok, err := tables.Nodes.Get(tx, id)
		if err != nil {
			return nil, err
		}
		if ok && row.Status == tables.NodePending {
			tables.Nodes.Delete(tx, id)
			removed = append(removed, id)
		}
	}
	return removed, nil
}
