package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"concordat/ledger"
)

const (
	// lookPause is the time between two questions to each source, how far it is.
	lookPause = time.Second
	// lookLimit bounds the wait for the answer.
	lookLimit = 10 * time.Second
	// compareEvery is the time after which a source is compared with the copy again.
	compareEvery = 10 * time.Second
	// firstTurn is how long a source may keep the follower waiting for entries that exist. The time
	// doubles up to longestTurn while no source delivers, because the network may be slow.
	firstTurn, longestTurn = 2 * time.Second, 10 * time.Minute
	// firstRest and longestRest bound how long a source is left alone after a fault.
	firstRest, longestRest = 100 * time.Millisecond, time.Minute
)

// misses is how often in a row a source must fail to send old entries to be taken to lack them.
const misses = 3

// source is a Source with what the follower knows about it.
type source struct {
	Source
	shortSteps bool          // each of its signatures ends a step
	scout      *scout        // owned by the goroutine of Run
	ended      span          // what it sent in vain before its last fault; owned likewise
	reached    atomic.Uint64 // the newest signature that it sent, trusted or not

	// Owned by the goroutine that looks at the source.
	compared time.Time
	same     *store      // the copy that it was compared with
	missed   int         // answers in a row without the entries that it owes
	noted    ledger.TxID // its commit in the last checkpoint

	mu sync.Mutex
	standing
}

// standing is the part of a source that its mutex guards.
type standing struct {
	claim   Claim
	looked  bool
	seen    *Fault // by the last look; the source gets no turn meanwhile
	failed  *Fault // in its last turn
	owes    span   // what it must send again to end that fault, unless that passes
	rest    time.Duration
	restEnd time.Time
}

// span names the entries from one seqno to another.
type span struct{ from, to ledger.Seqno }

func (s *source) now() standing {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.standing
}

func (s standing) fault() *Fault { return cmp.Or(s.seen, s.failed) }

func (s standing) drops() bool { return s.seen != nil && s.seen.Kind == Drops }

// ready reports whether the source may have a turn.
func (s standing) ready() bool { return s.looked && s.seen == nil && time.Until(s.restEnd) <= 0 }

// change changes the standing of a source, and logs a new kind of fault.
func (s *source) change(f *Follower, do func(*standing)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.fault()
	do(&s.standing)
	if now := s.fault(); now != nil && (before == nil || before.Kind != now.Kind) {
		f.o.Log.Warn("a source is not followed", "source", s.String(), "fault", string(now.Kind),
			"reason", now.Text)
	} else if now == nil && before != nil {
		f.o.Log.Info("a source is in order again", "source", s.String())
	}
}

// delivered notes that the follower kept entries of the source.
func (s *source) delivered(f *Follower, to ledger.Seqno) {
	s.reached.Store(to)
	s.change(f, func(s *standing) { s.failed, s.rest = nil, 0 })
}

// fail notes the fault with which a turn ended. A source cannot hide a lie by an error.
func (s *source) fail(f *Follower, fault *Fault) {
	ended := s.ended
	s.change(f, func(s *standing) {
		if s.failed == nil || !s.failed.Is(ErrRefused) || !fault.passes() {
			s.failed, s.owes = fault, ended
		}
		s.rest = min(max(2*s.rest, firstRest), longestRest)
		if fault.Kind == Undecided || fault.Kind == Unreachable {
			s.rest = min(s.rest, lookPause) // a turn costs little, and this may end at any time
		}
		s.restEnd = time.Now().Add(s.rest)
	})
}

// Run follows the ledger until the context ends. An error is about the follower's own files.
func (f *Follower) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer f.end()
	defer all.Wait()
	defer stop()
	for _, s := range f.sources {
		all.Go(func() {
			for f.look(ctx, s); pause(ctx, lookPause); {
				f.look(ctx, s)
			}
		})
	}
	all.Go(func() { f.flush(ctx) })
	t := turns{Follower: f, length: firstTurn}
	for f.v.stopped = ctx.Done(); ctx.Err() == nil; {
		if err := t.next(ctx); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// CatchUp reads from each source in order what it has now. If a source was not followed to its end,
// the error has a *Fault.
func (f *Follower) CatchUp(ctx context.Context) error {
	defer f.end()
	f.v.stopped = ctx.Done()
	var faults error
	for _, s := range f.sources {
		f.look(ctx, s)
		if lost, err := f.acceptLoss(ctx, s); err != nil {
			return err
		} else if lost {
			f.look(ctx, s)
		}
		if now := s.now(); now.seen == nil && now.claim.Commit.Seqno > 0 {
			if err := f.ended(s, f.v.follow(ctx, s, now.claim.Commit.Seqno)); err != nil {
				return err
			}
			if s.now().failed != nil {
				limited, stop := context.WithTimeout(ctx, lookLimit)
				f.noteClaim(limited, f.view.Load(), s, now.claim, true)
				stop()
			}
		}
		if fault := s.now().fault(); fault != nil {
			faults = errors.Join(faults, fmt.Errorf("%s: %w", s, fault))
		}
	}
	err := f.v.store.files.Wait()
	return cmp.Or(ctx.Err(), err, faults)
}

// end tells readers that nothing more will come.
func (f *Follower) end() {
	last := *f.view.Load()
	last.ended = true
	f.publish(&last)
}

// ended notes why a session ended. It returns an error that is no fault of the source.
func (f *Follower) ended(s *source, err error) error {
	var fault *Fault
	if errors.As(err, &fault) {
		s.fail(f, fault)
	} else if err != nil {
		return err
	}
	return f.v.saveOnTheWay()
}

// flush makes the ledger files durable now and then.
func (f *Follower) flush(ctx context.Context) {
	for pause(ctx, time.Second) {
		_ = f.sync() // the next write meets the error
	}
}

// sync makes the ledger files durable up to the head. Once it has failed it always does.
func (f *Follower) sync() error {
	if s := f.view.Load().store; s != nil {
		return s.files.Sync()
	}
	return nil
}

// acceptLoss gives up the end of the copy if a source has a recovered service that lacks it, and if
// the organisation decided so.
func (f *Follower) acceptLoss(ctx context.Context, s *source) (lost bool, err error) {
	now := s.now()
	if !now.drops() || now.seen.from > f.v.last() || f.o.AcceptsLoss == nil ||
		!f.o.AcceptsLoss(keyID(now.claim.Service), now.seen.from) {
		return false, nil
	}
	for _, s := range f.sources {
		s.scout = nil
		s.change(f, func(s *standing) { *s = standing{} })
	}
	return true, f.lose(ctx, now.seen.from)
}

// turns lets the sources take turns. One keeps its turn as long as it has the newest entries.
type turns struct {
	*Follower
	at     int // the source whose turn is next
	length time.Duration
	asked  time.Time // about a loss
}

func (t *turns) next(ctx context.Context) error {
	if err := t.v.store.failure(); err != nil {
		return err
	}
	if time.Since(t.asked) >= lookPause {
		t.asked = time.Now()
		for _, s := range t.sources {
			if _, err := t.acceptLoss(ctx, s); err != nil {
				return err
			}
		}
	}
	for range t.sources {
		s := t.sources[t.at]
		if t.at = (t.at + 1) % len(t.sources); s.now().ready() {
			return t.give(ctx, s)
		}
	}
	pause(ctx, PollPause)
	return nil
}

// give gives a source a turn.
func (t *turns) give(ctx context.Context, s *source) error {
	turn, stop := context.WithCancel(ctx)
	judged := make(chan *Fault, 1)
	before := s.reached.Load()
	go func() {
		defer stop()
		judged <- t.judge(turn, s)
	}()
	err := t.v.follow(turn, s, 0)
	stop()
	stalled := <-judged
	if s.reached.Load() != before {
		t.length = firstTurn
	} else if stalled != nil {
		t.length = min(2*t.length, longestTurn)
	}
	if err == nil && stalled != nil {
		err = stalled
	}
	return t.ended(s, err)
}

// judge returns when the turn of a source must end: with a fault if it keeps back what it claims,
// and without one if another source has more or needs a decision.
func (t *turns) judge(ctx context.Context, s *source) *Fault {
	for length := t.length; ; length = max(length/2, firstTurn) {
		claimed, reached, rival := s.now().claim.Commit.Seqno, s.reached.Load(), t.best(s)
		head, wrote := t.view.Load().last(), t.writing.Load()
		if !t.wait(ctx, s, length) {
			return nil
		}
		slow, now := wrote || t.writing.Load(), t.view.Load().last() // its own disk may be slow
		switch {
		case t.Progress().Trouble != "": // the follower itself cannot go on
		case !slow && now == head && s.reached.Load() == reached && claimed > now:
			return stalls(claimed)
		case rival > now,
			slices.ContainsFunc(t.sources, func(s *source) bool { return s.now().drops() }):
			return nil
		}
	}
}

// wait lets a source have its turn for a time, and reports whether the turn goes on. A long time is
// for a slow network: it ends once a source without a fault has had more for a while.
func (t *turns) wait(ctx context.Context, s *source, length time.Duration) bool {
	ahead := func(other *source) bool {
		now := other.now()
		return other != s && now.fault() == nil && now.claim.Commit.Seqno > t.view.Load().last()
	}
	for end := time.Now().Add(length); time.Until(end) > 0; {
		if !pause(ctx, lookPause/4) || s.now().seen != nil {
			return false
		}
		if time.Until(end) > firstTurn && slices.ContainsFunc(t.sources, ahead) {
			end = time.Now().Add(firstTurn)
		}
	}
	return true
}

// best returns the furthest claim of the other sources that may have a turn.
func (t *turns) best(but *source) (claimed ledger.Seqno) {
	for _, s := range t.sources {
		if now := s.now(); s != but && now.ready() {
			claimed = max(claimed, now.claim.Commit.Seqno)
		}
	}
	return claimed
}

// look asks a source how far it is, and now and then compares it with the copy.
func (f *Follower) look(ctx context.Context, s *source) {
	limited, stop := context.WithTimeout(ctx, lookLimit)
	defer stop()
	v, before := f.view.Load(), s.now()
	claim, err := s.Claim(limited)
	var seen *Fault
	owes := before.owes
	if err != nil {
		claim, seen = before.claim, fault(Unreachable, "%v", err)
	} else if before.seen != nil || s.same != v.store || time.Since(s.compared) >= compareEvery ||
		claim.Began != before.claim.Began {
		seen, s.compared, s.same = f.compare(limited, v, s, claim), time.Now(), v.store
		if seen == nil {
			seen = f.dropsCheckpoint(limited, v, s, claim)
		}
		if seen == nil && before.failed != nil && !before.failed.passes() {
			owes = f.askAgain(limited, v, s, owes)
		}
	}
	if seen == nil || seen.Kind == Drops || seen.Kind == Lies { // else it is not of this ledger
		stuck := before.failed != nil || before.claim.Commit.Seqno > v.last()
		f.noteClaim(limited, v, s, claim, stuck)
	}
	if ctx.Err() != nil || f.view.Load().store != v.store {
		return
	}
	s.change(f, func(s *standing) {
		s.claim, s.looked, s.seen = claim, true, seen
		if s.failed != nil && s.failed.passes() && seen == nil && claim.Commit.Seqno <= v.last() {
			s.failed = nil // it owes nothing
		}
		if s.failed == before.failed && owes != before.owes {
			if s.owes = owes; owes.from > owes.to {
				s.failed = nil
			}
		}
	})
}

// askAgain asks a source for the entries among which it had a fault, and returns the rest after
// those that equal the copy. So the fault can end without a turn, which would hold up the feed.
func (f *Follower) askAgain(ctx context.Context, v *view, s *source, owes span) span {
	for owes.from <= owes.to && v.last() > 0 && ctx.Err() == nil {
		run, err := s.Entries(ctx, owes.from, f.o.MaxUnsigned)
		switch {
		case ctx.Err() != nil:
		case err == nil && len(run) == 0 && owes.from > v.last():
			owes.to = v.last() // it took back what the ledger does not have
		case err != nil || len(run) == 0:
			if s.missed++; s.missed < misses {
				return owes
			}
			// it may be a new node without old files, and can show the newest entries instead
			return span{v.last(), max(owes.to, v.last()+1)}
		default:
			s.missed = 0
		}
		for len(run) > 0 && owes.from <= owes.to {
			if owes.from > v.last() {
				return owes
			}
			ours, err := f.transactions(v, owes.from, nil)
			if err != nil {
				return owes // compareAt tells of a copy that cannot be read
			}
			for i := owes.from - ours[0].ID.Seqno; i < uint64(len(ours)) && len(run) > 0; i++ {
				var same bool
				if run, same = bytes.CutPrefix(run, ours[i].Entry.Raw); !same {
					return span{owes.from, max(owes.from, owes.to)}
				}
				owes.from++
			}
		}
	}
	return owes
}

// compare returns a fault if a source has another ledger than the copy. The newest signature that
// both have covers everything before it.
func (f *Follower) compare(ctx context.Context, v *view, s *source, claim Claim) *Fault {
	id := keyID(claim.Service)
	other := id != "" && !v.knows(claim.Service)
	// the first service of a ledger may have come before the trusted one, but not after it
	if other && claim.Began.Seqno == 1 && len(v.Services) > 0 && v.Services[0].Began == 1 {
		return fault(Foreign, "it is a node of another service, %s", id)
	}
	seqno := min(claim.Commit.Seqno, v.last())
	if seqno == 0 {
		return nil
	}
	found := f.compareAt(ctx, v, s, seqno)
	if found == nil || found.Kind != Differs || !other || claim.Began.Seqno <= 1 {
		return found
	}
	// a recovered service differs from its beginning on, or earlier if its ledger was a fork
	from := min(claim.Began.Seqno, seqno)
	parted := func(i int) bool { return f.compareAt(ctx, v, s, uint64(i)+1) != nil }
	if from > 1 && parted(int(from-2)) {
		from = uint64(sort.Search(int(from-2), parted)) + 1
	}
	if first, err := f.transaction(v, from); err == nil && from > 1 && ctx.Err() == nil {
		found.Kind, found.from = Drops, from
		found.Text = fmt.Sprintf("its service %s was recovered from a ledger that lacks the transactions %v to %v, which this follower verified", id, first.ID, v.Signed.ID)
	}
	return found
}

func (f *Follower) compareAt(ctx context.Context, v *view, s *source, seqno ledger.Seqno) *Fault {
	run, err := s.Entries(ctx, seqno, f.o.MaxUnsigned)
	if err != nil || len(run) == 0 {
		return nil // it may lack old files, and still be of use for later ones
	}
	raw, _, err := ledger.Cut(run)
	var theirs *ledger.Entry
	if err == nil {
		theirs, err = ledger.ParseEntry(raw)
	}
	if err != nil || theirs.Seqno != seqno {
		return fault(Lies, "it sent something else when asked for entry %d", seqno)
	}
	ours, err := f.transaction(v, seqno)
	if err != nil {
		f.o.Log.Error("the copy cannot be read", "reason", err.Error())
		return nil
	}
	if s := (Signature{ID: ours.ID, Root: ours.Root, Entry: ours.Entry.Raw}); !s.is(theirs) {
		return differs(theirs, ours.ID)
	}
	return nil
}
