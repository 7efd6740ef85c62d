package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"concordat/ledger"
)

const (
	// probeInterval is the time between two questions to each source, how far it is.
	probeInterval = time.Second
	// probeTimeout bounds the wait for the answer.
	probeTimeout = 10 * time.Second
	// compareInterval is the time after which a source is compared with the copy again.
	compareInterval = 10 * time.Second
	// minStallTimeout is how long a source may keep the follower waiting for entries that exist.
	// The time doubles up to maxStallTimeout while no source delivers, because the network may be
	// slow.
	minStallTimeout, maxStallTimeout = 2 * time.Second, 10 * time.Minute
	// minBackoff and maxBackoff bound how long a source is left alone after a fault.
	minBackoff, maxBackoff = 100 * time.Millisecond, time.Minute
)

// maxMisses is how often in a row a source must fail to send old entries to be taken to lack them.
const maxMisses = 3

// trackedSource is a Source with what the follower knows about it.
type trackedSource struct {
	Source
	batchPerSignature bool          // each of its signatures ends a step
	lookahead         *lookahead    // owned by the goroutine of Run
	failedRange       seqnoRange    // what it sent in vain before its last fault; owned likewise
	reached           atomic.Uint64 // the newest signature that it sent, trusted or not

	// Owned by the goroutine that looks at the source.
	comparedAt   time.Time
	comparedCopy *ledgerCopy // the copy that it was compared with
	misses       int         // answers in a row without the entries that it owes
	checkpointed ledger.TxID // its commit in the last checkpoint

	mu sync.Mutex
	sourceState
}

// sourceState is the part of a source that its mutex guards.
type sourceState struct {
	claim      Claim
	probed     bool
	probeFault *Fault     // by the last look; the source gets no turn meanwhile
	readFault  *Fault     // in its last turn
	recheck    seqnoRange // what it must send again to end that fault, unless that passes
	backoff    time.Duration
	retryAt    time.Time
}

// seqnoRange names the entries from one seqno to another.
type seqnoRange struct{ from, to ledger.Seqno }

func (s *trackedSource) loadState() sourceState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sourceState
}

func (s sourceState) currentFault() *Fault { return cmp.Or(s.probeFault, s.readFault) }

func (s sourceState) dropsEntries() bool {
	return s.probeFault != nil && s.probeFault.Kind == Drops
}

// isReady reports whether the source may have a turn.
func (s sourceState) isReady() bool {
	return s.probed && s.probeFault == nil && time.Until(s.retryAt) <= 0
}

// updateState changes the standing of a source, and logs a new kind of fault.
func (s *trackedSource) updateState(f *Follower, do func(*sourceState)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.currentFault()
	do(&s.sourceState)
	if now := s.currentFault(); now != nil && (before == nil || before.Kind != now.Kind) {
		f.opts.Log.Warn("a source is not followed", "source", s.String(), "fault", string(now.Kind),
			"reason", now.Text)
	} else if now == nil && before != nil {
		f.opts.Log.Info("a source is in order again", "source", s.String())
	}
}

// recordDelivery notes that the follower kept entries of the source.
func (s *trackedSource) recordDelivery(f *Follower, to ledger.Seqno) {
	s.reached.Store(to)
	s.updateState(f, func(s *sourceState) { s.readFault, s.backoff = nil, 0 })
}

// recordFault notes the fault with which a turn ended. A source cannot hide a lie by an error.
func (s *trackedSource) recordFault(f *Follower, fault *Fault) {
	ended := s.failedRange
	s.updateState(f, func(s *sourceState) {
		if s.readFault == nil || !s.readFault.Is(ErrRefused) || !fault.isTransient() {
			s.readFault, s.recheck = fault, ended
		}
		s.backoff = min(max(2*s.backoff, minBackoff), maxBackoff)
		if fault.Kind == Undecided || fault.Kind == Unreachable {
			// a turn costs little, and this may end at any time
			s.backoff = min(s.backoff, probeInterval)
		}
		s.retryAt = time.Now().Add(s.backoff)
	})
}

// Run follows the ledger until the context ends. An error is about the follower's own files.
func (f *Follower) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer f.publishEnd()
	defer all.Wait()
	defer stop()
	for _, s := range f.sources {
		all.Go(func() {
			for f.probeSource(ctx, s); pause(ctx, probeInterval); {
				f.probeSource(ctx, s)
			}
		})
	}
	all.Go(func() { f.syncLoop(ctx) })
	t := sourceScheduler{Follower: f, length: minStallTimeout}
	for f.verifier.stopped = ctx.Done(); ctx.Err() == nil; {
		if err := t.readNextSource(ctx); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// CatchUp reads from each source in order what it has now. If a source was not followed to its end,
// the error has a *Fault.
func (f *Follower) CatchUp(ctx context.Context) error {
	defer f.publishEnd()
	f.verifier.stopped = ctx.Done()
	var faults error
	for _, s := range f.sources {
		f.probeSource(ctx, s)
		if lost, err := f.acceptLoss(ctx, s); err != nil {
			return err
		} else if lost {
			f.probeSource(ctx, s)
		}
		if now := s.loadState(); now.probeFault == nil && now.claim.Commit.Seqno > 0 {
			if err := f.finishRead(s, f.verifier.readFrom(ctx, s, now.claim.Commit.Seqno)); err !=
				nil {
				return err
			}
			if s.loadState().readFault != nil {
				limited, stop := context.WithTimeout(ctx, probeTimeout)
				f.checkpointClaim(limited, f.view.Load(), s, now.claim, true)
				stop()
			}
		}
		if fault := s.loadState().currentFault(); fault != nil {
			faults = errors.Join(faults, fmt.Errorf("%s: %w", s, fault))
		}
	}
	err := f.verifier.store.files.Wait()
	return cmp.Or(ctx.Err(), err, faults)
}

// publishEnd tells readers that nothing more will come.
func (f *Follower) publishEnd() {
	last := *f.view.Load()
	last.ended = true
	f.publishView(&last)
}

// finishRead notes why a session ended. It returns an error that is no fault of the source.
func (f *Follower) finishRead(s *trackedSource, err error) error {
	var fault *Fault
	if errors.As(err, &fault) {
		s.recordFault(f, fault)
	} else if err != nil {
		return err
	}
	return f.verifier.saveIfOnRoute()
}

// syncLoop makes the ledger files durable now and then.
func (f *Follower) syncLoop(ctx context.Context) {
	for pause(ctx, time.Second) {
		_ = f.syncCopy() // the next write meets the error
	}
}

// syncCopy makes the ledger files durable up to the head. Once it has failed it always does.
func (f *Follower) syncCopy() error {
	if s := f.view.Load().store; s != nil {
		return s.files.Sync()
	}
	return nil
}

// sourceScheduler lets the sources take turns. One keeps its turn as long as it has the newest
// entries.
type sourceScheduler struct {
	*Follower
	at     int // the source whose turn is next
	length time.Duration
	asked  time.Time // about a loss
}

func (t *sourceScheduler) readNextSource(ctx context.Context) error {
	if err := t.verifier.store.backgroundError(); err != nil {
		return err
	}
	if time.Since(t.asked) >= probeInterval {
		t.asked = time.Now()
		for _, s := range t.sources {
			if _, err := t.acceptLoss(ctx, s); err != nil {
				return err
			}
		}
	}
	for range t.sources {
		s := t.sources[t.at]
		if t.at = (t.at + 1) % len(t.sources); s.loadState().isReady() {
			return t.readSource(ctx, s)
		}
	}
	pause(ctx, PollPause)
	return nil
}

// readSource gives a source a turn.
func (t *sourceScheduler) readSource(ctx context.Context, s *trackedSource) error {
	turn, stop := context.WithCancel(ctx)
	judged := make(chan *Fault, 1)
	before := s.reached.Load()
	go func() {
		defer stop()
		judged <- t.watchRead(turn, s)
	}()
	err := t.verifier.readFrom(turn, s, 0)
	stop()
	stalled := <-judged
	if s.reached.Load() != before {
		t.length = minStallTimeout
	} else if stalled != nil {
		t.length = min(2*t.length, maxStallTimeout)
	}
	if err == nil && stalled != nil {
		err = stalled
	}
	return t.finishRead(s, err)
}

// watchRead returns when the turn of a source must end: with a fault if it keeps back what it
// claims, and without one if another source has more or needs a decision.
func (t *sourceScheduler) watchRead(ctx context.Context, s *trackedSource) *Fault {
	for length := t.length; ; length = max(length/2, minStallTimeout) {
		claimed, reached, rival := s.loadState().claim.Commit.Seqno, s.reached.Load(),
			t.bestOtherClaim(s)
		head, wrote := t.view.Load().headSeqno(), t.writing.Load()
		if !t.awaitTimeout(ctx, s, length) {
			return nil
		}
		// its own disk may be slow
		slow, now := wrote || t.writing.Load(), t.view.Load().headSeqno()
		switch {
		case t.Progress().Trouble != "": // the follower itself cannot go on
		case !slow && now == head && s.reached.Load() == reached && claimed > now:
			return stallFault(claimed)
		case rival > now,
			slices.ContainsFunc(t.sources, func(s *trackedSource) bool {
				return s.loadState().dropsEntries()
			}):
			return nil
		}
	}
}

// awaitTimeout lets a source have its turn for a time, and reports whether the turn goes on. A long
// time is for a slow network: it ends once a source without a fault has had more for a while.
func (t *sourceScheduler) awaitTimeout(ctx context.Context, s *trackedSource,
	length time.Duration) bool {
	ahead := func(other *trackedSource) bool {
		now := other.loadState()
		return other != s && now.currentFault() == nil && now.claim.Commit.Seqno > t.view.Load().
			headSeqno()
	}
	for end := time.Now().Add(length); time.Until(end) > 0; {
		if !pause(ctx, probeInterval/4) || s.loadState().probeFault != nil {
			return false
		}
		if time.Until(end) > minStallTimeout && slices.ContainsFunc(t.sources, ahead) {
			end = time.Now().Add(minStallTimeout)
		}
	}
	return true
}

// bestOtherClaim returns the furthest claim of the other sources that may have a turn.
func (t *sourceScheduler) bestOtherClaim(but *trackedSource) (claimed ledger.Seqno) {
	for _, s := range t.sources {
		if now := s.loadState(); s != but && now.isReady() {
			claimed = max(claimed, now.claim.Commit.Seqno)
		}
	}
	return claimed
}

// probeSource asks a source how far it is, and now and then compares it with the copy.
func (f *Follower) probeSource(ctx context.Context, s *trackedSource) {
	limited, stop := context.WithTimeout(ctx, probeTimeout)
	defer stop()
	v, before := f.view.Load(), s.loadState()
	claim, err := s.Claim(limited)
	var seen *Fault
	owes := before.recheck
	if err != nil {
		claim, seen = before.claim, newFault(Unreachable, "%v", err)
	} else if before.probeFault != nil || s.comparedCopy != v.store || time.Since(s.comparedAt) >=
		compareInterval ||
		claim.Began != before.claim.Began {
		seen, s.comparedAt, s.comparedCopy = f.compareLedger(limited, v, s, claim), time.Now(),
			v.store
		if seen == nil {
			seen = f.findDroppedCheckpoint(limited, v, s, claim)
		}
		if seen == nil && before.readFault != nil && !before.readFault.isTransient() {
			owes = f.recheckEntries(limited, v, s, owes)
		}
	}
	if seen == nil || seen.Kind == Drops || seen.Kind == Lies { // else it is not of this ledger
		stuck := before.readFault != nil || before.claim.Commit.Seqno > v.headSeqno()
		f.checkpointClaim(limited, v, s, claim, stuck)
	}
	if ctx.Err() != nil || f.view.Load().store != v.store {
		return
	}
	s.updateState(f, func(s *sourceState) {
		s.claim, s.probed, s.probeFault = claim, true, seen
		if s.readFault != nil && s.readFault.isTransient() && seen == nil && claim.Commit.Seqno <=
			v.headSeqno() {
			s.readFault = nil // it owes nothing
		}
		if s.readFault == before.readFault && owes != before.recheck {
			if s.recheck = owes; owes.from > owes.to {
				s.readFault = nil
			}
		}
	})
}

// recheckEntries asks a source for the entries among which it had a fault, and returns the rest
// after those that equal the copy. So the fault can end without a turn, which would hold up the
// feed.
func (f *Follower) recheckEntries(ctx context.Context, v *verifiedView, s *trackedSource,
	owes seqnoRange) seqnoRange {
	for owes.from <= owes.to && v.headSeqno() > 0 && ctx.Err() == nil {
		run, err := s.Entries(ctx, owes.from, f.opts.MaxUnsigned)
		switch {
		case ctx.Err() != nil:
		case err == nil && len(run) == 0 && owes.from > v.headSeqno():
			owes.to = v.headSeqno() // it took back what the ledger does not have
		case err != nil || len(run) == 0:
			if s.misses++; s.misses < maxMisses {
				return owes
			}
			// it may be a new node without old files, and can show the newest entries instead
			return seqnoRange{v.headSeqno(), max(owes.to, v.headSeqno()+1)}
		default:
			s.misses = 0
		}
		for len(run) > 0 && owes.from <= owes.to {
			if owes.from > v.headSeqno() {
				return owes
			}
			ours, err := f.readTransactions(v, owes.from, nil)
			if err != nil {
				return owes // compareEntry tells of a copy that cannot be read
			}
			for i := owes.from - ours[0].ID.Seqno; i < uint64(len(ours)) && len(run) > 0; i++ {
				var same bool
				if run, same = bytes.CutPrefix(run, ours[i].Entry.Raw); !same {
					return seqnoRange{owes.from, max(owes.from, owes.to)}
				}
				owes.from++
			}
		}
	}
	return owes
}
