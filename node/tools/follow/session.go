package follow

import (
	"context"
	"errors"
	"slices"
	"time"

	"concordat/ledger"
)

const (
	// PollPause is the time between two questions to a source that had little to send.
	PollPause = 20 * time.Millisecond
	// fullAnswer is the size of an answer after which the source probably has more.
	fullAnswer = 512 << 10
)

// session reads from one source.
type session struct {
	*verifier
	from *source
	// until is the seqno at which the session ends. With 0 it goes on when the source has no more.
	until ledger.Seqno
	in    *intake
}

// follow reads from a source until it fails or the context ends. An error other than a *Fault is
// one of the follower itself.
func (v *verifier) follow(ctx context.Context, from *source, until ledger.Seqno) error {
	s := &session{verifier: v, from: from, until: until}
	if from.scout != nil && from.scout.from != v.last() {
		from.scout = nil
	}
	s.restart()
	for ctx.Err() == nil && (until == 0 || v.last() < until) {
		if err := v.store.failure(); err != nil {
			return err
		}
		asked := time.Now()
		n, err := s.fetch(ctx)
		if f := (*Fault)(nil); errors.As(err, &f) && (f.Kind == Lies || f.Kind == Differs) {
			from.scout = nil
		}
		if err != nil {
			from.ended = span{max(v.last(), 1), s.in.next()}
			return err
		}
		if n < fullAnswer && until == 0 {
			pause(ctx, PollPause-time.Since(asked))
		}
	}
	return nil
}

func (s *session) scouting() bool { return s.from.scout != nil && !s.from.scout.found }

// restart drops the entries that wait, and asks for them again.
func (s *session) restart() {
	if s.in = (&intake{head: s.Signed, limit: s.o.MaxUnsigned, losses: s.Losses}); s.scouting() {
		s.in.head = s.from.scout.head
	}
}

// fetch asks the source once, and uses the answer. It returns the size of the answer.
func (s *session) fetch(ctx context.Context) (int, error) {
	run, err := s.entries(ctx)
	switch {
	case ctx.Err() != nil:
		return 0, nil
	case err != nil:
		return 0, fault(Unreachable, "%v", err)
	case len(run) == 0 && s.scouting():
		return 0, s.from.scout.verdict()
	case len(run) == 0 && s.until != 0:
		return 0, stalls(s.until)
	}
	// the entries before a bad one count
	refused := s.in.add(run)
	in := s.in
	if err := s.steps(); err != nil || in != s.in {
		return fullAnswer, err
	}
	return len(run), refused
}

// entries asks the source for the next entries. A source may begin directly after the head, as one
// does that was recovered from a snapshot alone. The head is then taken from the copy: the next
// root shows whether the source continues it.
func (s *session) entries(ctx context.Context) ([]byte, error) {
	run, err := s.from.Entries(ctx, s.in.next(), s.o.MaxUnsigned)
	if err == nil || ctx.Err() != nil || s.in.head == nil || len(s.in.entries) > 0 {
		return run, err
	}
	rest, failed := s.from.Entries(ctx, s.in.next()+1, s.o.MaxUnsigned)
	if failed == nil && len(rest) > 0 {
		return slices.Concat(s.in.head.Entry, rest), nil
	}
	return nil, err
}

func stalls(claimed ledger.Seqno) *Fault {
	return fault(Stalls, "it says that it has entries up to %d, but does not send them", claimed)
}

// steps uses the entries that wait, as far as signatures cover them.
func (s *session) steps() error {
	for {
		to := s.from.scout.target()
		if to == 0 && s.from.shortSteps {
			to = 1
		}
		step := s.in.step(to)
		if step == nil {
			return nil
		}
		use := s.keep
		if s.scouting() {
			use = s.scout
		}
		if err := use(step); err != nil {
			return err
		}
	}
}

func (s *session) keep(step []ledger.Entry) error {
	scout := s.from.scout
	err := s.take(step, scout)
	if errors.Is(err, errStranger) {
		if scout != nil {
			return fault(Lies, "it sent other entries up to %v than before", step[len(step)-1].ID())
		}
		s.from.scout, err = s.newScout()
		return err // the scout begins with the same step
	}
	if err != nil {
		return err
	}
	s.in.done(s.Signed)
	s.from.delivered(s.Follower, s.last())
	if scout != nil {
		if scout.from, scout.way = s.last(), scout.way[1:]; len(scout.way) == 0 {
			s.from.scout = nil
		}
	}
	return nil
}

func (s *session) scout(step []ledger.Entry) error {
	scout := s.from.scout
	if err := s.explore(scout, step); err != nil {
		s.from.scout = nil // it is in the middle of the step
		return err
	}
	s.from.reached.Store(scout.head.ID.Seqno)
	if s.in.done(scout.head); scout.found {
		s.restart()
	}
	return nil
}
