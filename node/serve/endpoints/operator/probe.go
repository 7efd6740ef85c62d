// probe.go gives a node's disks and links some work. The health rule judges unfinished work, and an
// idle node has none.

package operator

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"concordat/consensus/wellness"
	"concordat/node/serve/http/frontend"
)

// probeInterval is the least time from the end of one probe of a disk or link to the next. Anybody
// may ask for probes, so callers share them.
const probeInterval = time.Second

// probe is one piece of work. isGood is set before done is closed.
type probe struct {
	done    chan struct{}
	isGood  bool
	endedAt time.Time
}

// hasSucceeded waits for the work until ctx ends.
func (p *probe) hasSucceeded(ctx context.Context) bool {
	select {
	case <-p.done:
	case <-ctx.Done():
	}
	return p.hasEnded() && p.isGood
}

func (p *probe) hasEnded() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// probes has the running and the recent probes by their subjects. A disk that hangs holds one
// goroutine, however often it is probed.
type probes struct {
	mu        sync.Mutex
	bySubject map[string]*probe
}

// start begins the work, unless its subject has a running or a recent probe.
func (s *probes) start(subject string, work func() error) *probe {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.bySubject, func(_ string, p *probe) bool {
		return p.hasEnded() && time.Since(p.endedAt) >= probeInterval
	})
	if p := s.bySubject[subject]; p != nil {
		return p
	}
	if s.bySubject == nil {
		s.bySubject = map[string]*probe{}
	}
	p := &probe{done: make(chan struct{})}
	s.bySubject[subject] = p
	go func() { // ends with the work
		defer close(p.done)
		p.isGood, p.endedAt = work() == nil, time.Now()
	}()
	return p
}

// probeResult is the response of /node/health:probe.
type probeResult struct {
	// Failed are the parts that did not finish a write in time.
	Failed []string `json:"failed"`
	NodeID string   `json:"node_id"`
	// Unreached are the voters that did not get a large message in time.
	Unreached []string `json:"unreached"`
}

var probeSchema = object(schemaMembers{
	"failed": list(text), "node_id": hash, "unreached": list(hash),
})

// probeTimeout is how long the work of a probe may take. Monitors choose their own timeouts by it,
// so no configuration changes it.
const probeTimeout = 5 * time.Second

func (h *handlers) runProbe(c *frontend.Context) error {
	if c.Ledger() == nil {
		return frontend.Errorf(http.StatusServiceUnavailable, frontend.CodeFrontendNotOpen,
			"This node is not part of a service yet.")
	}
	disks, links := map[string]*probe{}, map[string]*probe{}
	for _, part := range []wellness.Part{wellness.Disk, wellness.Flush} {
		name := part.String()
		disks[name] = h.probes.start(name, func() error { return h.Node.ProbeDisk(part) })
	}
	for _, id := range h.Node.Standing().Voters {
		if id != h.Node.ID() {
			links[id] = h.probes.start(id, func() error { return h.probeLink(id) })
		}
	}
	ctx, cancel := context.WithTimeout(c.Ctx, probeTimeout)
	defer cancel()
	return c.JSON(probeResult{listFailed(ctx, disks), h.Node.ID(), listFailed(ctx, links)})
}

// probeLink has no caller's context, because all callers share its result.
func (h *handlers) probeLink(id string) error {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	return h.Node.ProbeLink(ctx, id)
}

func listFailed(ctx context.Context, started map[string]*probe) []string {
	failed := []string{}
	for subject, p := range started {
		if !p.hasSucceeded(ctx) {
			failed = append(failed, subject)
		}
	}
	slices.Sort(failed)
	return failed
}
