package follow

import (
	"fmt"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/escape"
)

// FaultKind tells what is wrong with a source.
type FaultKind string

// The kinds of faults.
const (
	// Unreachable: it does not answer, or answers with an error.
	Unreachable FaultKind = "unreachable"
	// Stalls: it does not send what it says that it has.
	Stalls FaultKind = "stalls"
	// Lies: it sent what the service did not sign, or a recovery with a false record of votes.
	Lies FaultKind = "lies"
	// Foreign: it has the ledger of another service.
	Foreign FaultKind = "foreign"
	// Differs: it has another transaction than the one that the follower verified.
	Differs FaultKind = "differs"
	// Undecided: it has a recovery that members have not opened.
	Undecided FaultKind = "undecided"
	// Drops: it has a recovery that lacks transactions which the follower verified, or knows of.
	Drops FaultKind = "drops"
)

// Fault is what a source did wrong.
type Fault struct {
	Kind FaultKind
	Text string // one line that is safe to print
	// Entry is the source's own transaction, if it differs or drops. It is not verified.
	Entry        []byte
	firstDropped ledger.Seqno // the first transaction that it drops
}

// maxFaultText bounds the text of a fault, which may quote a source.
const maxFaultText = 600

func newFault(kind FaultKind, format string, args ...any) *Fault {
	text := fmt.Sprintf(format, args...)
	return &Fault{Kind: kind, Text: escape.Line(text[:min(len(text), maxFaultText)])}
}

func (f *Fault) Error() string { return f.Text }

// Is makes a fault an ErrRefused, unless it may pass by itself.
func (f *Fault) Is(target error) bool {
	return target == ErrRefused && !f.isTransient() && f.Kind != Undecided
}

// isTransient reports whether an honest node may have the fault for a while.
func (f *Fault) isTransient() bool { return f.Kind == Unreachable || f.Kind == Stalls }

// Progress tells how the follower is doing.
type Progress struct {
	Head ledger.TxID // zero if nothing is verified
	// Target is the furthest commit that a source without a fault claims, and Lag the number of
	// transactions from the head to there.
	Target ledger.TxID
	Lag    uint64
	// Withheld is the furthest commit that sources claim and fail to send. It is 0 if more nodes
	// are in order than there are such sources, so that one node of three raises no alert.
	Withheld ledger.Seqno
	// Idle is the time since the head moved, or since the follower started.
	Idle time.Duration
	// Trouble is what keeps the follower itself from going on, "" if nothing does.
	Trouble string
	// Discrepancies counts what the service signed although members did not decide it.
	Discrepancies   int
	LastDiscrepancy ledger.TxID // the newest transaction with one
	Evidence        []Evidence  // of the trusted nodes
	Losses          []Loss
	Sources         []SourceProgress
	Consumers       []ConsumerProgress
}

// SourceProgress tells how a source is doing.
type SourceProgress struct {
	Name   string
	Commit ledger.TxID // as it last claimed
	Fault  *Fault      // nil if there is none
}

// ConsumerProgress tells how far a file or a webhook has the feed.
type ConsumerProgress struct {
	Name    string
	At      ledger.TxID
	Trouble string
}

// Progress returns how the follower is doing.
func (f *Follower) Progress() Progress {
	v := f.view.Load()
	p := Progress{
		Idle: time.Since(v.since), Discrepancies: v.Discrepancies, Evidence: v.Evidence,
		Losses: v.Losses, LastDiscrepancy: v.LastDiscrepancy,
	}
	if v.Signed != nil {
		p.Head, p.Target = v.Signed.ID, v.Signed.ID
	}
	for _, s := range f.sources {
		now := s.loadState()
		p.Sources = append(p.Sources, SourceProgress{
			s.String(), now.claim.Commit, now.currentFault(),
		})
		if now.currentFault() == nil && now.claim.Commit.Seqno > p.Target.Seqno {
			p.Target = now.claim.Commit
		}
	}
	p.Lag, p.Withheld = p.Target.Seqno-p.Head.Seqno, f.withheldSeqno(v.headSeqno())
	f.mu.Lock()
	defer f.mu.Unlock()
	p.Trouble = f.mu.trouble
	for _, c := range f.mu.consumers {
		p.Consumers = append(p.Consumers, *c)
	}
	return p
}

// withheldSeqno returns Progress.Withheld. A folder in order does not count, because a backup
// cannot tell that the service has no more.
func (f *Follower) withheldSeqno(head ledger.Seqno) (claimed ledger.Seqno) {
	owing, sound := 0, 0
	for _, s := range f.sources {
		_, folder := s.Source.(*Folder)
		if now := s.loadState(); now.currentFault() == nil && !folder {
			sound++
		} else if now.readFault != nil && now.currentFault().isTransient() &&
			now.claim.Commit.Seqno > head {
			owing, claimed = owing+1, max(claimed, now.claim.Commit.Seqno)
		}
	}
	if sound > owing {
		return 0
	}
	return claimed
}

// setBlocked records what keeps the follower from going on, and logs when that begins and ends. It
// does not end while another goroutine waits in waitToRetry.
func (f *Follower) setBlocked(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if text == "" && f.retrying.Load() > 0 {
		return
	}
	if text != "" && f.mu.trouble == "" {
		f.opts.Log.Error("the follower cannot go on", "reason", text)
	} else if text == "" && f.mu.trouble != "" {
		f.opts.Log.Info("the follower goes on")
	}
	f.mu.trouble = text
}

// registerConsumer adds a consumer to the progress, and returns a function that reports how it is
// doing.
func (f *Follower) registerConsumer(name string, at ledger.TxID) func(at ledger.TxID, err error) {
	c := &ConsumerProgress{Name: name, At: at}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.consumers = append(f.mu.consumers, c)
	return func(at ledger.TxID, err error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		before := c.Trouble
		if c.At, c.Trouble = at, ""; err != nil {
			c.Trouble = escape.Line(err.Error())
		}
		if err != nil && before == "" {
			f.opts.Log.Warn("a consumer waits", "consumer", name, "reason", c.Trouble)
		} else if err == nil && before != "" {
			f.opts.Log.Info("a consumer goes on", "consumer", name)
		}
	}
}
