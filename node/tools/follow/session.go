package follow

import (
	"context"
	"errors"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/recover/backup"
)

const (
	// PollInterval is the time between two requests to a source that had little to send.
	PollInterval = 20 * time.Millisecond
	// fullResponseBytes is the size of a response after which the source probably has more.
	fullResponseBytes = 512 << 10
)

// readSession reads from one source. It alternates between two states, and begins in the one that
// the source's lookahead implies:
//
//	storing        batches are audited and stored. One that no trusted service signed starts a
//	               lookahead, unless it ends at the next waypoint of a proven route.
//	looking ahead  batches are audited and dropped, until the route is proven. The session then
//	               requests the entries again from the head, and stores them.
//
// Invariant: each stored entry is covered by a root that a trusted service signed, or by a waypoint
// of a proven route.
type readSession struct {
	*verifier
	source *trackedSource
	// until is the seqno at which the session ends. With 0 it goes on when the source has no more.
	until ledger.Seqno
	*intake
	meter transferMeter
}

// readFrom reads from a source until it fails or the context ends. An error other than a *Fault is
// one of the follower itself.
func (v *verifier) readFrom(ctx context.Context, from *trackedSource, until ledger.Seqno) error {
	s := &readSession{verifier: v, source: from, until: until}
	if from.lookahead != nil && from.lookahead.isVoid(v.headSeqno(), from.loadState().Claim) {
		from.lookahead = nil
	}
	s.resumeIntake()
	for ctx.Err() == nil && (until == 0 || v.headSeqno() < until) {
		if err := v.store.BackgroundError(); err != nil {
			return err
		}
		requestedAt := time.Now()
		n, err := s.fetchAndProcess(ctx)
		fault, isFault := errors.AsType[*Fault](err)
		if isFault && (fault.Kind == Lies || fault.Kind == Differs) {
			from.lookahead = nil
		}
		if isFault && fault.Kind == Unreachable {
			s.pauseIntake()
		}
		if err != nil {
			from.failedRange = sourceplan.Range{From: max(v.headSeqno(), 1),
				To: s.buffer.nextSeqno()}
			return err
		}
		if n < fullResponseBytes && until == 0 {
			_ = retry.Sleep(ctx, PollInterval-time.Since(requestedAt)) // the loop checks ctx
		}
	}
	s.pauseIntake()
	return nil
}

func (s *readSession) isLookingAhead() bool {
	return s.source.lookahead != nil && !s.source.lookahead.route.IsProven()
}

// resetBuffer drops the entries that wait, so that they are requested again.
func (s *readSession) resetBuffer() {
	s.intake = &intake{transfer: backup.Transfer{OnBytes: s.countBytes}}
	s.buffer = &entryBuffer{head: s.Signed, maxBytes: s.opts.MaxUnsigned, losses: s.Losses}
	if s.isLookingAhead() {
		s.buffer.head = s.source.lookahead.head
	}
}

// fetchAndProcess sends one request, and processes the response. It returns the response's size.
func (s *readSession) fetchAndProcess(ctx context.Context) (int, error) {
	run, err := s.fetchEntries(ctx)
	switch {
	case ctx.Err() != nil && len(run) == 0:
		return 0, nil
	case err != nil:
		return 0, sourceplan.NewFault(Unreachable, "%v", err)
	case lacksQuorum(s.source.Source):
		return 0, sourceplan.NewFault(Undecided, "it has a recovery that waits for more of its nodes")
	case len(run) == 0 && s.isLookingAhead():
		return 0, s.source.lookahead.exhaustedFault()
	case len(run) == 0 && s.until != 0:
		return 0, sourceplan.StallFault(s.until)
	}
	// the entries before a bad one count
	refused := s.buffer.appendEntries(run)
	buffer := s.buffer
	if err := s.processBatches(); err != nil || buffer != s.buffer {
		return fullResponseBytes, err
	}
	return len(run), refused
}

// fetchEntries requests the next entries. A source may begin directly after the head, as
// one does that was recovered from a snapshot alone. The head is then taken from the copy: the next
// root shows whether the source continues it.
func (s *readSession) fetchEntries(ctx context.Context) ([]byte, error) {
	run, err := s.fetchFrom(ctx, s.buffer.nextSeqno())
	if err == nil || ctx.Err() != nil || s.buffer.head == nil || s.size() > 0 {
		return run, err
	}
	rest, failed := s.fetchFrom(ctx, s.buffer.nextSeqno()+1)
	if failed == nil && len(rest) > 0 {
		return slices.Concat(s.buffer.head.Entry, rest), nil
	}
	return nil, err
}

func (s *readSession) fetchFrom(ctx context.Context, from ledger.Seqno) (run []byte, err error) {
	uncounted := 0
	if source, ok := s.source.Source.(resumableSource); ok {
		run, err = source.resume(ctx, &s.transfer, from, s.opts.MaxUnsigned)
	} else {
		run, err = s.source.Entries(ctx, from, s.opts.MaxUnsigned)
		uncounted = len(run)
	}
	if err == nil {
		s.countBytes(uncounted)
	}
	return run, err
}

// processBatches applies or looks ahead over the buffered entries, as far as signatures cover them.
func (s *readSession) processBatches() error {
	for {
		to := s.source.lookahead.batchEnd()
		if to == 0 && s.source.batchPerSignature {
			to = 1
		}
		batch := s.buffer.nextBatch(to)
		if batch == nil {
			return nil
		}
		process := s.applyBatch
		if s.isLookingAhead() {
			process = s.lookAhead
		}
		if err := process(batch); err != nil {
			return err
		}
	}
}

func (s *readSession) applyBatch(batch []ledger.Entry) error {
	ahead := s.source.lookahead
	err := s.verifyAndStore(batch, ahead)
	if errors.Is(err, errUntrustedSigner) {
		if ahead != nil {
			return sourceplan.NewFault(Lies, "it sent other entries up to %v than before",
				batch[len(batch)-1].ID())
		}
		s.source.lookahead, err = s.newLookahead(s.source.loadState().Claim)
		return err // the lookahead begins with the same batch
	}
	if err != nil {
		return err
	}
	s.buffer.discardBefore(s.Signed)
	clear(s.paused) // those intakes continue an older head
	s.source.updateState(s.Follower, func(c *sourceplan.Source) { c.Delivered(s.headSeqno()) })
	if ahead != nil {
		ahead.from = s.headSeqno()
		ahead.route.Advance()
		if ahead.route.NextWaypoint() == nil {
			s.source.lookahead = nil
		}
	}
	return nil
}

func (s *readSession) lookAhead(batch []ledger.Entry) error {
	ahead := s.source.lookahead
	at, err := s.auditAhead(ahead, batch)
	if err != nil {
		s.source.lookahead = nil // it is in the middle of the batch
		return err
	}
	s.source.successor.Store(ahead.successorAt(at, s.Signed))
	s.source.updateState(s.Follower, func(c *sourceplan.Source) {
		c.LookedAhead(ahead.head.ID.Seqno)
	})
	s.buffer.discardBefore(ahead.head)
	if ahead.route.IsProven() {
		s.resetBuffer()
	}
	return nil
}
