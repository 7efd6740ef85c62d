package follow

import (
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/verified"
)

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
	// BlockedBy is what keeps the follower itself from going on, "" if nothing does.
	BlockedBy string
	// Discrepancies counts what the service signed although members did not decide it.
	Discrepancies   int
	LastDiscrepancy ledger.TxID         // the newest transaction with one
	Evidence        []verified.Evidence // of the trusted nodes
	Losses          []verified.Loss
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
	Name      string
	At        ledger.TxID
	LastError string
}

// Progress returns how the follower is doing.
func (f *Follower) Progress() Progress {
	v := f.view.Load()
	p := Progress{
		Idle: time.Since(v.since), Discrepancies: v.Discrepancies, Evidence: v.Evidence,
		Losses: v.Losses, LastDiscrepancy: v.LastDiscrepancy,
	}
	if v.Signed != nil {
		p.Head = v.Signed.ID
	}
	sources := slices.DeleteFunc(slices.Clone(f.listSources()), f.isAbandoned)
	states := loadStates(sources)
	for i, s := range states {
		p.Sources = append(p.Sources, SourceProgress{
			sources[i].String(), s.Claim.Commit, s.Fault(),
		})
	}
	p.Target, p.Withheld = sourceplan.Target(states, p.Head),
		sourceplan.Withheld(states, p.Head.Seqno)
	p.Lag = p.Target.Seqno - p.Head.Seqno
	f.mu.Lock()
	defer f.mu.Unlock()
	p.BlockedBy = f.mu.blockedBy
	for _, c := range f.mu.consumers {
		p.Consumers = append(p.Consumers, *c)
	}
	return p
}

// setBlocked records what keeps the follower from going on, and logs when that begins and ends. It
// does not end while another goroutine waits in waitToRetry.
func (f *Follower) setBlocked(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if text == "" && f.retrying.Load() > 0 {
		return
	}
	if text != "" && f.mu.blockedBy == "" {
		f.opts.Log.Error("the follower cannot go on", "reason", text)
	} else if text == "" && f.mu.blockedBy != "" {
		f.opts.Log.Info("the follower goes on")
	}
	f.mu.blockedBy = text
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
		before := c.LastError
		c.At, c.LastError = at, ""
		if err != nil {
			c.LastError = escape.Line(err.Error())
		}
		if err != nil && before == "" {
			f.opts.Log.Warn("a consumer waits", "consumer", name, "reason", c.LastError)
		} else if err == nil && before != "" {
			f.opts.Log.Info("a consumer goes on", "consumer", name)
		}
	}
}
