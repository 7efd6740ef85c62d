package sourceplan

import (
	"bytes"
	"time"

	"concordat/ledger"
)

const (
	// ProbeInterval is the time between two probes of a source. ProbeTimeout is how long the
	// request for the claim may take, and the rest of the probe again.
	ProbeInterval, ProbeTimeout = time.Second, 15 * time.Second
	// CompareInterval is the time after which a source is compared with the copy again.
	CompareInterval = 10 * time.Second
	// MaxMisses is how often in a row a source must fail to send old entries to be taken to lack
	// them.
	MaxMisses = 3
)

// Prober is what the probes of one source carry over to the next. One goroutine owns it.
type Prober struct {
	// ComparedAt is when the source was last compared with the copy.
	ComparedAt time.Time

	comparedCopy any // the identity of that copy
	misses       int // responses in a row without the entries to recheck
}

// Probe is one probe of one source. The caller goes through its phases in order:
//
//	claim       request the claim; report it with Claimed
//	compare     if NeedsComparison: compare the source with the copy; report it with Compared
//	recheck     while NextRecheck: request entries; report them with Responded and Match
//	checkpoint  if CheckpointClaim says so: remember the claim
//
// Source.ProbeEnded then takes the result. The recheck lets a lasting ReadFault clear without a
// read, which would hold up the feed. It goes on in later probes from where it stopped.
type Probe struct {
	prober *Prober
	before Source       // when the probe began
	head   ledger.Seqno // likewise
	copyID any

	claim      Claim
	latency    time.Duration
	fault      *Fault
	recheck    Range // what is left of before.recheck
	rechecking bool
}

// Begin begins a probe of a source. copyID is a comparable value that changes whenever the copy is
// opened anew.
func (r *Prober) Begin(s Source, head ledger.Seqno, copyID any) *Probe {
	return &Probe{prober: r, before: s, head: head, copyID: copyID, recheck: s.recheck}
}

// Claimed records the response to the request for the claim, and how long it took. After an error
// the old claim stays.
func (p *Probe) Claimed(claim Claim, latency time.Duration, err error) {
	if err != nil {
		p.claim, p.fault = p.before.Claim, NewFault(Unreachable, "%v", err)
		return
	}
	p.claim, p.latency = claim, latency
}

// NeedsComparison reports whether the source must be compared with the copy now.
func (p *Probe) NeedsComparison(now time.Time) bool {
	return p.fault == nil && (p.before.ProbeFault != nil || p.prober.comparedCopy != p.copyID ||
		now.Sub(p.prober.ComparedAt) >= CompareInterval || p.claim.Began != p.before.Claim.Began)
}

// Compared records the result of the comparison: a fault, or nil.
func (p *Probe) Compared(fault *Fault, now time.Time) {
	p.fault = fault
	p.prober.ComparedAt, p.prober.comparedCopy = now, p.copyID
	p.rechecking = fault == nil && p.head > 0 &&
		p.before.ReadFault != nil && !IsTransient(p.before.ReadFault)
}

// NextRecheck returns the seqno of the next entry to recheck. ok is false if this probe rechecks no
// more.
func (p *Probe) NextRecheck() (from ledger.Seqno, ok bool) {
	return p.recheck.From, p.rechecking && !p.recheck.isEmpty()
}

// Responded records how a request for the entries to recheck ended.
func (p *Probe) Responded(entries []byte, err error) {
	switch {
	case err == nil && len(entries) > 0:
		p.prober.misses = 0
	case err == nil && p.recheck.From > p.head:
		p.recheck.To = p.head // it took back what the ledger does not have
	default:
		p.rechecking = false
		p.prober.misses++
		if p.prober.misses >= MaxMisses {
			// it may be a new node without old files, and can show the newest entries instead
			p.recheck = Range{p.head, max(p.recheck.To, p.head+1)}
		}
	}
}

// Match compares the source's entries, which lie back to back, with some of the copy's. Both begin
// at NextRecheck. It returns the source's entries that are left to compare. The recheck stops at a
// difference, or if ours is empty.
func (p *Probe) Match(theirs []byte, ours [][]byte) (rest []byte) {
	if len(ours) == 0 {
		p.rechecking = false
	}
	for i := 0; i < len(ours) && len(theirs) > 0; i++ {
		if !bytes.HasPrefix(theirs, ours[i]) {
			p.recheck.To, p.rechecking = max(p.recheck.From, p.recheck.To), false
			return nil
		}
		theirs = theirs[len(ours[i]):]
		p.recheck.From++
	}
	return theirs
}

// CheckpointClaim reports whether the claim may become a checkpoint, and whether the follower is
// stuck: it failed to read the source, or has not reached its previous claim.
func (p *Probe) CheckpointClaim() (ok, stuck bool) {
	// with any other fault there is no new claim, or it is not about this ledger
	ok = p.fault == nil || p.fault.Kind == Drops || p.fault.Kind == Lies
	return ok, p.before.ReadFault != nil || p.before.Claim.Commit.Seqno > p.head
}
