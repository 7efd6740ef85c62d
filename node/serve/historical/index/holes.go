// holes.go knows the parts of the ledger that cannot be read, and reports them.

package index

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/ledger"
)

const (
	// maxHoles bounds the unreadable parts. Further ones take all of their gap.
	maxHoles = 256
	// graceRetries must fail before an unreadable part counts as a hole. Until then it is lag: a
	// node that has just started may not reach its peers yet.
	graceRetries = 2
	// maxRetrySteps bounds the delay before a retry, which grows by one step with each failure.
	maxRetrySteps = 60
)

// Hole is a part of the ledger that the index has tried to read, and could not.
type Hole struct{ First, Last ledger.Seqno }

// String returns the seqnos as "12 to 19".
func (h Hole) String() string { return fmt.Sprintf("%d to %d", h.First, h.Last) }

// HoleError is the error of a query whose answer depends on a hole.
type HoleError struct {
	Hole
	// Lost means that the service was recovered without these transactions.
	Lost bool
}

func (e *HoleError) Error() string {
	return fmt.Sprintf("transactions %s of the ledger cannot be read", e.Hole)
}

// ErrStoreFails is the error of a query that would wait for an index whose files fail repeatedly.
var ErrStoreFails = errors.New("the files of the index fail again and again")

// unreadable is a part of the ledger that backfill passes over.
type unreadable struct {
	span
	failures int       // of retries
	retryAt  time.Time // zero for now
}

func (u *unreadable) isHole() bool { return u.failures >= graceRetries }

// Status says what the index lacks. It is zero while no map is watched.
type Status struct {
	// Lag is the number of committed transactions that the slowest map has not read yet, without
	// those in holes.
	Lag uint64
	// Holes are those of all maps, ascending and apart. What a recovery has lost is not among them,
	// since it cannot be mended.
	Holes []Hole
}

// Status returns what the index lacks. It reads no file.
func (x *Index) Status() (s Status) {
	if !x.commitLog.active.Load() {
		return s
	}
	committed := x.cfg.Committed().Seqno
	x.drainLog()
	x.mu.RLock()
	defer x.mu.RUnlock()
	var holes spanSet
	for _, w := range x.mu.maps {
		settled := slices.Clone(w.covered)
		for _, h := range x.holesOf(w) {
			holes.add(h)
			settled.add(h)
		}
		lag := uint64(0)
		for _, gap := range settled.gaps(span{x.mu.lost + 1, committed}) {
			lag += gap.last - gap.first + 1
		}
		s.Lag = max(s.Lag, lag)
	}
	for _, h := range holes {
		s.Holes = append(s.Holes, Hole{h.first, h.last})
	}
	return s
}

// Retry makes the index read its holes again now, since a file was mended.
func (x *Index) Retry() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, u := range x.mu.unreadable {
		u.retryAt = time.Time{}
	}
	signal(x.wakeBackfill)
}

// holesOf returns the holes of a map. It may have seen transactions that are unreadable now. The
// caller holds mu.
func (x *Index) holesOf(w *watchedMap) (holes spanSet) {
	for _, u := range x.mu.unreadable {
		if !u.isHole() {
			continue
		}
		for _, gap := range w.covered.gaps(span{max(u.first, x.mu.lost+1), u.last}) {
			holes.add(gap)
		}
	}
	return holes
}

// explainGap returns the error for a seqno that the index of a map lacks, or nil if a caller only
// has to wait for it. lost is mu.lost as the query saw it.
func (x *Index) explainGap(w *watchedMap, lost, seqno ledger.Seqno) error {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if seqno <= lost {
		return &HoleError{Hole: Hole{1, lost}, Lost: true}
	}
	if h, ok := x.holesOf(w).find(seqno); ok {
		return &HoleError{Hole: Hole{h.first, h.last}}
	}
	signal(x.wakeBackfill)
	if x.mu.rebuilding && x.mu.resets > 1 {
		return ErrStoreFails
	}
	return nil
}
