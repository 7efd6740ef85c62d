package follow

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"concordat/ledger"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/recover/backup"
)

// Source provides the entries of a ledger. It is not trusted. Several goroutines use it at once.
type Source interface {
	fmt.Stringer
	// Claim returns what the source says about its ledger.
	Claim(ctx context.Context) (Claim, error)
	// Entries returns committed entries from a seqno on, back to back, or none if it does not have
	// that one yet. They are about a megabyte, or one entry of at most maxEntry bytes.
	Entries(ctx context.Context, from ledger.Seqno, maxEntry int) ([]byte, error)
}

// resumableSource is a Source that tells of its bytes as they arrive, and can go on with a response
// that was interrupted.
type resumableSource interface {
	resume(ctx context.Context, t *backup.Transfer, from ledger.Seqno, maxEntry int) ([]byte, error)
}

// Claim is what a source says about its ledger. Commit is its newest committed signature. Service
// is the certificate of its service, Began the first transaction of that service, and Open whether
// it is open. These three are zero if the source does not tell.
type Claim = sourceplan.Claim

// trackedSource is a Source with what the follower knows about it.
type trackedSource struct {
	Source
	batchPerSignature bool // each of its signatures ends a batch

	// Owned by the goroutine of Run.
	lookahead   *lookahead
	stopProbes  context.CancelFunc
	failedRange sourceplan.Range // what it sent in vain before its last fault

	// successor is the last one that a lookahead found there. The goroutine of Run writes it.
	successor atomic.Pointer[auditedSuccessor]

	// Owned by the goroutine that probes the source.
	prober       sourceplan.Prober
	checkpointed ledger.TxID // its commit in the last checkpoint

	mu    sync.Mutex
	state sourceplan.Source // guarded by mu
}

func newTrackedSource(s Source) *trackedSource {
	_, isFolder := s.(*Folder)
	return &trackedSource{Source: s, state: sourceplan.Source{IsFolder: isFolder}}
}

func (s *trackedSource) loadState() sourceplan.Source {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// updateState passes an event to the state of a source, and logs a new kind of fault.
func (s *trackedSource) updateState(f *Follower, event func(*sourceplan.Source)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.state.Fault()
	event(&s.state)
	if now := s.state.Fault(); now != nil && (before == nil || before.Kind != now.Kind) {
		f.opts.Log.Warn("a source is not followed", "source", s.String(), "fault", string(now.Kind),
			"reason", now.Text)
	} else if now == nil && before != nil {
		f.opts.Log.Info("a source is in order again", "source", s.String())
	}
}

// requestTimeout returns how long a small request to the source may take.
func (s *trackedSource) requestTimeout() time.Duration {
	return nearbyTimeout + s.loadState().Slack()
}

// recordFault records the fault with which a read ended.
func (s *trackedSource) recordFault(f *Follower, fault *Fault) {
	s.updateState(f, func(c *sourceplan.Source) { c.ReadFailed(fault, s.failedRange, time.Now()) })
}

// loadSourceStates returns the states of all sources, in their order.
func (f *Follower) loadSourceStates() []sourceplan.Source {
	return loadStates(f.listSources())
}

func loadStates(sources []*trackedSource) []sourceplan.Source {
	states := make([]sourceplan.Source, len(sources))
	for i, s := range sources {
		states[i] = s.loadState()
	}
	return states
}
