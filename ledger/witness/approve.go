package witness

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"concordat/ledger"
	"concordat/ledger/merkle"
)

// Findings are what an organisation found out about a recovered service that is not open yet. Each
// text is a reason against its opening, and empty if there is none.
type Findings struct {
	// Candidate is what it proves of the ledger before it. It may be nil if there is no memory.
	Candidate *Candidate
	// Running are the other services of its ledger that are open and have a primary.
	Running []Running
	// Discrepancy is what its ledger has although members did not decide it, as "TXID: what".
	Discrepancy string
	// Unlisted names a node of it that does not prove to run code which was listed before it began.
	Unlisted string
	// Keyring is nil if its ledger needs no keyring, or one of its nodes has it.
	Keyring *KeyringGap

	// The rest says whether approvals can take the place of a vote, so only followers fill it in.

	// AfterHead: the follower audited it from its own head on, and it begins directly there.
	AfterHead bool
	// NotAllowed is why its ledger allows no approvals, whichever nodes join.
	NotAllowed string
	// NoQuorum is why its seats are no quorum. The service itself refuses a vote then.
	NoQuorum string
	// NotReady is why it is not ready, in the words of a node.
	NotReady string
	// OwnNodeSpoke: the connection that said so ends at one of its trusted nodes.
	OwnNodeSpoke bool
}

// Running is an open service with a primary, and the address at which a node proved that.
type Running struct{ Service, Address string }

// Overrides are the risks that a member accepts.
type Overrides struct {
	// Forks are the services that may go on beside the successor: the ids of their keys, or at
	// least the first eight digits.
	Forks []string
	// Discrepancy is the transaction that may contradict the members.
	Discrepancy string
	// Code: the member vouches for the successor's code, by its certificate or by a pin.
	Code bool
	// Loss, unless zero, is the first transaction that may be lost.
	Loss ledger.Seqno
	// KeyringLoss: the successor may open without the keyring.
	KeyringLoss bool
}

func (o *Overrides) acceptsFork(service string) bool {
	const minDigits = 8
	return slices.ContainsFunc(o.Forks, func(id string) bool {
		return id == service || len(id) >= minDigits && strings.HasPrefix(service, id)
	})
}

// Objection is how grave a reason against an opening is.
type Objection int

// The objections.
const (
	// NotYet: an orderly recovery passes through this.
	NotYet Objection = iota + 1
	// Doubt: a person must look.
	Doubt
	// Rollback: the successor lacks committed transactions.
	Rollback
)

// Refusal says why a successor gets no help.
type Refusal struct {
	Objection Objection
	Reason    string
	// Remedy is what people should do, if that is known. It loses nothing.
	Remedy string
	// Override is the flag with which a member goes on, and Risk what may be lost then. Both are
	// empty for a refusal by the memory, whose terms are in Ruling.Continuity.
	Override, Risk string
}

// Ruling is the result of DecideOpening.
type Ruling struct {
	// Refusal is nil if the successor may get help.
	Refusal *Refusal
	// Overridden are the refusals that the member has overridden, apart from losses.
	Overridden []*Refusal
	// Continuity is the comparison with the memory, zero if it did not come to that.
	Continuity Decision
}

// DecideOpening decides whether an organisation helps to open a successor: by its follower's
// approval, or by its member's proposal, vote or share. member is nil for a follower, which
// overrides nothing. The memory is nil for a member who has none.
//
// The caller must then keep the successor's voted checkpoint durably, and decide once more with the
// memory that it reads back, before it signs. That checkpoint refuses each sibling.
func (m *Memory) DecideOpening(f *Findings, member *Overrides) (r Ruling) {
	for _, h := range f.listHazards(cmp.Or(member, &Overrides{})) {
		if !h.accepted {
			return Ruling{Refusal: &h.Refusal}
		}
		r.Overridden = append(r.Overridden, &h.Refusal)
	}
	switch {
	case member == nil:
		r.Refusal = m.checkApproval(f)
	case m != nil:
		r.Continuity, r.Refusal = m.checkContinuity(f.Candidate, member.Loss)
	}
	return r
}

// DecideApproval is DecideOpening for a follower.
func (m *Memory) DecideApproval(f *Findings) *Refusal { return m.DecideOpening(f, nil).Refusal }

// hazard is a reason against an opening that needs no memory.
type hazard struct {
	Refusal
	accepted bool
}

// listHazards puts a running service first, because no other remedy is right while it runs.
func (f *Findings) listHazards(o *Overrides) (list []hazard) {
	for _, other := range f.Running {
		list = append(list, hazard{other.Refusal(), o.acceptsFork(other.Service)})
	}
	if f.Discrepancy != "" {
		id, _, _ := strings.Cut(f.Discrepancy, ":")
		list = append(list, hazard{Refusal{
			Objection: Doubt,
			Reason:    "its ledger contradicts the members, at " + f.Discrepancy,
			Remedy:    "do not approve it, and have its operator recover again from your follower's copy",
			Override:  "--accept-discrepancy " + id,
			Risk:      "what members never decided stays in force, and may give away the private ledger",
		}, id != "" && o.Discrepancy == id})
	}
	if f.Unlisted != "" {
		list = append(list, hazard{Refusal{
			Objection: Doubt,
			Reason:    f.Unlisted,
			Remedy:    "do not approve it, and have its operator recover again with listed code",
			Override:  "--pin, or its own certificate as --service-cert",
			Risk:      "that code can read the shares and the private ledger",
		}, o.Code})
	}
	if f.Keyring != nil {
		list = append(list, hazard{f.Keyring.refusal(), o.KeyringLoss})
	}
	return list
}

// Refusal returns the refusal of any successor while this service runs.
func (r Running) Refusal() Refusal {
	return Refusal{
		Objection: Doubt,
		Reason:    fmt.Sprintf("service %.8s of the same ledger is open and has a primary, at %s", r.Service, r.Address),
		Remedy:    "do not approve the recovery, and have its nodes join the service that runs",
		Override:  fmt.Sprintf("--accept-fork %.8s", r.Service),
		Risk:      "two services are open, and each lacks what the other commits",
	}
}

// checkApproval has the rest of the decision for a follower. Accepted losses excuse nothing here.
func (m *Memory) checkApproval(f *Findings) *Refusal {
	if !f.AfterHead {
		return &Refusal{Objection: NotYet, Reason: "this follower has not verified the service before it to its end"}
	}
	c := f.Candidate
	strict := Memory{Verified: m.Verified, Unverified: m.Unverified}
	if _, r := strict.checkContinuity(c, 0); r != nil {
		return r
	}
	// a list that is full may have left one out
	full := len(MergeCheckpoints(m.Unverified, Checkpoint{Service: c.Service})) >= MaxCheckpoints
	switch {
	case full:
		return &Refusal{Objection: Doubt, Reason: "the memory has no room for another checkpoint"}
	case f.NotAllowed != "":
		return &Refusal{
			Objection: Doubt, Reason: f.NotAllowed,
			Remedy: "members decide with `concordat recover approve`",
		}
	case f.NoQuorum != "" || f.NotReady != "":
		return &Refusal{Objection: NotYet, Reason: cmp.Or(f.NotReady, f.NoQuorum)}
	case !f.OwnNodeSpoke:
		return &Refusal{Objection: NotYet, Reason: "the node that calls it ready is not trusted on its ledger"}
	}
	return nil
}

// checkContinuity refuses a candidate that lacks anything in the memory, unless the loss begins
// exactly at accepted.
func (m *Memory) checkContinuity(c *Candidate, accepted ledger.Seqno) (Decision, *Refusal) {
	d := m.Decide(c)
	switch {
	case d.Err != nil:
		return d, &Refusal{Objection: Doubt, Reason: d.Err.Error()}
	case d.Outcome == Continues || accepted != 0 && accepted == d.From:
		return d, nil
	case d.Outcome == Loses:
		return d, &Refusal{
			Objection: Rollback, Reason: m.describeMissing(&d),
			Remedy: "have the operators bring a whole copy of the ledger",
		}
	}
	return d, &Refusal{
		Objection: Doubt, Reason: m.describeMissing(&d),
		Remedy: "ask other members whether that service opened, and only if it did not, run `concordat recover approve`",
	}
}

func (m *Memory) describeMissing(d *Decision) string {
	var reasons []string
	if d.Gap != nil {
		reasons = append(reasons, fmt.Sprintf("it lacks or changes the transactions from %d to %s, which this follower verified", d.Gap.From, m.Verified.ID))
	}
	for _, point := range d.Lacks {
		reasons = append(reasons, point.String()+", and this one does not show that it has that")
	}
	return strings.Join(reasons, "; ")
}

// AuditedSuccessor returns the successor whose first transaction the caller has audited. first is
// the edge of that transaction, and edges are as for NewSuccessor.
func AuditedSuccessor(id ledger.TxID, first *merkle.Branch, edges merkle.Edges) *Successor {
	return &Successor{first, id, edges}
}

// Opening is a successor that opened by the approvals of followers.
type Opening struct {
	Service string // id of its key
	// Began is its first transaction, and PreviousBegan that of the service which it continues.
	Began, PreviousBegan ledger.Seqno
}

// DropSiblings returns the checkpoints without the voted ones of other successors of the same
// service. A majority approved this one, so it approved none of those.
func (o Opening) DropSiblings(list []Checkpoint) []Checkpoint {
	return slices.DeleteFunc(slices.Clone(list), func(c Checkpoint) bool {
		return c.Voted && c.Service != o.Service && o.PreviousBegan < c.Began && c.Began <= o.Began
	})
}
