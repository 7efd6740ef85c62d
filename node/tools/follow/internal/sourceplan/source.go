package sourceplan

import (
	"cmp"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
)

// minBackoff and maxBackoff bound how long a source is not read after a fault.
const minBackoff, maxBackoff = 100 * time.Millisecond, time.Minute

// Claim is what a source says about its ledger.
type Claim struct {
	Commit ledger.TxID // its newest committed signature
	// Service is the certificate of its service, and Began the first transaction of that service.
	// Both are zero if the source does not tell.
	Service []byte
	Began   ledger.TxID
	Open    bool // that service is open; false if the source does not tell
}

// Range is the seqnos from From to To, both included. It is empty if From is after To.
type Range struct{ From, To ledger.Seqno }

func (r Range) isEmpty() bool { return r.From > r.To }

// Source is what the follower knows about one source. A copy is a snapshot. Only its methods change
// it, and the caller serialises them.
type Source struct {
	// IsFolder marks files on this machine, which cannot show that the service has no more.
	IsFolder bool
	// IsOwn marks a node of the follower's organisation.
	IsOwn bool
	// Claim is that of the last probe that got one.
	Claim Claim
	// ProbeFault was found by the last probe, and ReadFault ended a read. Each may be nil.
	ProbeFault, ReadFault *Fault

	probed  bool
	reached ledger.Seqno // the newest signature that it sent, trusted or not
	recheck Range        // what it must serve as the copy has it, to clear a lasting ReadFault
	backoff retry.Backoff
	retryAt time.Time // the end of the backoff

	received uint64        // bytes that reads have got
	heard    uint64        // calls of Received
	latency  time.Duration // of the last request for its claim that succeeded
}

// slackRoundTrips is about what a new connection takes on a link that loses packets, and maxSlack
// bounds the time that a source can gain by answering slowly.
const slackRoundTrips, maxSlack = 16, 8 * time.Second

// Slack returns how much longer than a source nearby this one may take.
func (s Source) Slack() time.Duration { return min(slackRoundTrips*s.latency, maxSlack) }

// Received records that a read has got some bytes, or a response with none.
func (s *Source) Received(bytes int) {
	s.received += uint64(bytes)
	s.heard++
}

// Fault returns the fault that the status shows, nil if there is none.
func (s Source) Fault() *Fault { return cmp.Or(s.ProbeFault, s.ReadFault) }

func (s Source) isReady(now time.Time) bool {
	return s.probed && s.ProbeFault == nil && !now.Before(s.retryAt)
}

func (s Source) dropsEntries() bool { return s.ProbeFault != nil && s.ProbeFault.Kind == Drops }

// ProposedLoss returns the first seqno that the copy would lose if it followed this source. ok is
// false if it would lose none.
func (s Source) ProposedLoss(head ledger.Seqno) (from ledger.Seqno, ok bool) {
	if !s.dropsEntries() || s.ProbeFault.firstDropped > head {
		return 0, false
	}
	return s.ProbeFault.firstDropped, true
}

// CatchUpTarget returns the seqno up to which a single pass reads the source, 0 if it does not.
func (s Source) CatchUpTarget() ledger.Seqno {
	if s.ProbeFault != nil {
		return 0
	}
	return s.Claim.Commit.Seqno
}

// Delivered records that the source's entries up to a signature were verified and stored.
func (s *Source) Delivered(to ledger.Seqno) {
	s.reached, s.ReadFault = to, nil
	s.backoff.Reset()
}

// LookedAhead records that a lookahead has come to a signature. That is no stall, but it clears no
// fault either.
func (s *Source) LookedAhead(to ledger.Seqno) { s.reached = to }

// ReadFailed records the fault that ended a read, and begins the backoff. suspect are the entries
// among which the fault occurred.
func (s *Source) ReadFailed(fault *Fault, suspect Range, now time.Time) {
	if s.ReadFault == nil || !s.ReadFault.Is(ErrRefused) || !IsTransient(fault) {
		s.ReadFault, s.recheck = fault, suspect
	}
	s.backoff.Min, s.backoff.Max = minBackoff, maxBackoff
	if fault.Kind == Undecided || fault.Kind == Unreachable {
		s.backoff.Max = ProbeInterval // such a read costs little, and the fault may end at any time
	}
	s.retryAt = now.Add(s.backoff.Next())
}

// ProbeEnded records the result of a probe. Reads may have changed the source since it began.
func (s *Source) ProbeEnded(p *Probe) {
	s.Claim, s.ProbeFault, s.probed = p.claim, p.fault, true
	s.latency = cmp.Or(p.latency, s.latency)
	if s.ReadFault != nil && IsTransient(s.ReadFault) && p.fault == nil &&
		p.claim.Commit.Seqno <= p.head {
		s.ReadFault = nil // it withholds nothing
	}
	if s.ReadFault == p.before.ReadFault && p.recheck != p.before.recheck {
		s.recheck = p.recheck
		if s.recheck.isEmpty() {
			s.ReadFault = nil
		}
	}
}

// Reset forgets the claim, the faults and the backoff, which are void once the copy is truncated.
func (s *Source) Reset() {
	*s = Source{IsFolder: s.IsFolder, IsOwn: s.IsOwn, reached: s.reached, received: s.received}
}

// Target returns the furthest commit that a source without a fault claims, or the head if that is
// as far. The follower has caught up when its head is there.
func Target(sources []Source, head ledger.TxID) ledger.TxID {
	target := head
	for _, s := range sources {
		if s.Fault() == nil && s.Claim.Commit.Seqno > target.Seqno {
			target = s.Claim.Commit
		}
	}
	return target
}

// Withheld returns the furthest commit that sources claim and fail to send. It is 0 if more nodes
// have no fault than there are such sources. A folder without a fault does not count as one.
func Withheld(sources []Source, head ledger.Seqno) (claimed ledger.Seqno) {
	withholding, healthy := 0, 0
	for _, s := range sources {
		switch {
		case s.Fault() == nil && !s.IsFolder:
			healthy++
		case s.ReadFault != nil && IsTransient(s.Fault()) && s.Claim.Commit.Seqno > head:
			withholding++
			claimed = max(claimed, s.Claim.Commit.Seqno)
		}
	}
	if healthy > withholding {
		return 0
	}
	return claimed
}
