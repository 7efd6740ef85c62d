package membership

import (
	"slices"
	"strings"
	"sync"
	"time"

	"concordat/ledger"
)

// Report is a node's report of how far it is.
type Report struct {
	NodeID string
	Seqno  ledger.Seqno
	At     time.Time
}

// maxReports bounds the kept reports. A new one replaces the oldest.
const maxReports = 64

// Progress keeps the newest report of each node that fetches the ledger before it is trusted.
// Members see there when the node is near enough to the end to be trusted. The zero value is ready.
// It is safe for concurrent use.
type Progress struct {
	mu      sync.Mutex
	reports map[string]Report
}

// Report stores a node's report.
func (p *Progress) Report(r Report) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reports == nil {
		p.reports = map[string]Report{}
	}
	if _, known := p.reports[r.NodeID]; !known && len(p.reports) >= maxReports {
		oldest := r
		for _, other := range p.reports {
			if other.At.Before(oldest.At) {
				oldest = other
			}
		}
		delete(p.reports, oldest.NodeID)
	}
	p.reports[r.NodeID] = r
}

// List returns the newest reports, in order of node id.
func (p *Progress) List() []Report {
	p.mu.Lock()
	defer p.mu.Unlock()
	list := make([]Report, 0, len(p.reports))
	for _, r := range p.reports {
		list = append(list, r)
	}
	slices.SortFunc(list, func(a, b Report) int { return strings.Compare(a.NodeID, b.NodeID) })
	return list
}
