package witness

import (
	"slices"

	"concordat/ledger"
)

// Memory is all that an organisation knows about the end of a ledger.
type Memory struct {
	// Verified is its root. Only Service and ID count.
	Verified Checkpoint
	// Unverified are the services that it knows to be ahead of the root.
	Unverified []Checkpoint
	// Losses are those that it accepted.
	Losses []Terms
}

// Memory returns what an organisation knows by this root and its losses.
func (r *Root) Memory(losses []*Loss) *Memory {
	m := &Memory{Verified: Checkpoint{Service: r.Service, ID: r.ID}, Unverified: r.Checkpoints()}
	for _, l := range losses {
		m.Losses = append(m.Losses, l.Terms)
	}
	return m
}

// HasAcceptedLoss reports whether the organisation accepted that a service goes on without a
// checkpoint.
func (m *Memory) HasAcceptedLoss(c Checkpoint, service string) bool {
	return slices.ContainsFunc(m.Losses, func(l Terms) bool {
		within := func(r Reign) bool { return r.Of == c.Service && r.To >= c.ID.Seqno }
		return l.Service == service &&
			(within(Reign{l.Of, l.To}) || slices.ContainsFunc(l.Earlier, within))
	})
}

// Pending returns the checkpoints that are still needed: the root does not cover them, and they
// were not given up for the root's service or for one that was followed before it. onLedger reports
// whether the root's ledger has a checkpoint, and may be nil.
func (m *Memory) Pending(onLedger func(Checkpoint) bool, followed ...string) []Checkpoint {
	return slices.DeleteFunc(slices.Clone(m.Unverified), func(c Checkpoint) bool {
		gaveUp := func(service string) bool { return m.HasAcceptedLoss(c, service) }
		if gaveUp(m.Verified.Service) || slices.ContainsFunc(followed, gaveUp) {
			return true
		}
		return c.ID.Seqno <= m.Verified.ID.Seqno &&
			(c.Service == m.Verified.Service || onLedger != nil && onLedger(c))
	})
}

// Candidate is a service that asks for a member's vote or share, with what it proves.
type Candidate struct {
	Service string       // id of its key
	Began   ledger.Seqno // its first transaction
	// Tree returns the Merkle root over the ledger up to a transaction before Began, and with it.
	Tree func(ledger.Seqno) (ledger.Digest, error)
	// Missing returns what it lacks of the verified ledger, nil for nothing.
	Missing func() (*Gap, error)
}

// Outcome says whether a service continues a memory.
type Outcome string

// Only Continues lets a member go on.
const (
	// Continues: it has all that is remembered, apart from accepted losses.
	Continues Outcome = "continues"
	// Loses: it lacks transactions that were committed.
	Loses Outcome = "loss"
	// Undetermined: it proves too little, or it lacks a service that may or may not have opened.
	Undetermined Outcome = "cannot_tell"
)

// Decision is the result of comparing a service with a memory.
type Decision struct {
	Outcome Outcome
	// Losses are what the member must accept to go on, one for each service that loses
	// transactions. They have no time yet. From is the first transaction of any, 0 without losses.
	Losses []Terms
	From   ledger.Seqno
	// Gap and Lacks are the reasons for them: what is missing of the verified ledger, and the
	// checkpoints that the service does not prove to have.
	Gap   *Gap
	Lacks []Checkpoint
	// Accepted are the earlier decisions that excuse what else is missing.
	Accepted []Terms
	// Err is why the service could not be compared with the root. No loss excuses that.
	Err error
}

// Decide compares a candidate service with the memory.
func (m *Memory) Decide(c *Candidate) Decision {
	var lacking []missingCheckpoint
	if own := m.Verified; c.Service != own.Service {
		gap, err := c.Missing()
		if err != nil {
			return Decision{Outcome: Undetermined, Err: err}
		}
		if gap != nil {
			lacking = append(lacking, missingCheckpoint{own, gap.From, gap, true})
		}
	}
	for _, point := range m.Pending(nil) {
		if has, proven := c.hasCheckpoint(point); !has {
			certain := proven && !point.Voted
			lacking = append(lacking, missingCheckpoint{
				point, m.firstLostSeqno(point, c), nil, certain,
			})
		}
	}
	d := Decision{Outcome: Continues}
	for _, l := range lacking {
		t := lossTermsFor(lacking, l.point.Service, c.Service)
		if i := slices.IndexFunc(m.Losses, t.isCoveredBy); i >= 0 {
			d.Accepted = addTerms(d.Accepted, m.Losses[i])
		} else {
			d.addMissing(l, t)
		}
	}
	return d
}

// missingCheckpoint is something in a memory that a service does not prove to have.
type missingCheckpoint struct {
	point   Checkpoint
	from    ledger.Seqno
	gap     *Gap // nil unless the point is the root
	certain bool // committed transactions are missing
}

// hasCheckpoint reports whether the service has a checkpoint, and whether that answer is proven.
func (c *Candidate) hasCheckpoint(point Checkpoint) (has, proven bool) {
	if point.Service == c.Service || c.Began <= point.ID.Seqno {
		return point.Service == c.Service, true
	}
	tree, err := c.Tree(point.ID.Seqno)
	return err == nil && tree == point.Tree, err == nil
}

// firstLostSeqno returns where the loss of a checkpoint begins. Without the ledger of the
// checkpoint that is not exact: a service after the root's counts as lost from its beginning.
func (m *Memory) firstLostSeqno(point Checkpoint, c *Candidate) ledger.Seqno {
	switch own := m.Verified; {
	case c.Service == own.Service:
		return point.Began
	case point.Service != own.Service:
		return min(point.Began, c.Began)
	case c.Began <= point.ID.Seqno:
		return c.Began
	}
	return m.Verified.ID.Seqno + 1
}

// lossTermsFor returns the one loss that covers all that is lacking of a service.
func lossTermsFor(lacking []missingCheckpoint, of, service string) Terms {
	t := Terms{From: ^ledger.Seqno(0), Of: of, Service: service}
	for _, l := range lacking {
		if l.point.Service == of {
			t.From, t.To = min(t.From, l.from), max(t.To, l.point.ID.Seqno)
		}
	}
	return t
}

// isCoveredBy reports whether an accepted loss covers these terms.
func (t Terms) isCoveredBy(l Terms) bool {
	return l.Service == t.Service && l.Of == t.Of && l.From <= t.From && l.To >= t.To
}

func addTerms(list []Terms, t Terms) []Terms {
	if slices.ContainsFunc(list, t.isCoveredBy) {
		return list
	}
	return append(list, t)
}

// addMissing records a missing checkpoint whose loss the member has not accepted.
func (d *Decision) addMissing(l missingCheckpoint, t Terms) {
	if d.Losses = addTerms(d.Losses, t); d.From == 0 || t.From < d.From {
		d.From = t.From
	}
	if l.gap != nil {
		d.Gap = l.gap
	} else {
		d.Lacks = append(d.Lacks, l.point)
	}
	if l.certain {
		d.Outcome = Loses
	} else if d.Outcome == Continues {
		d.Outcome = Undetermined
	}
}
