package approval

import (
	"fmt"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/witness"
)

// SeatDelay is how long a recovered service with a quorum of seats waits for the other seats.
const SeatDelay = 5 * time.Second

// Primary is what the primary of a recovered service knows beside the tables.
type Primary struct {
	// Committed is the last committed seqno.
	Committed ledger.Seqno
	// QuorumFor is the time since it first saw a quorum of seats.
	QuorumFor time.Duration
	// KnowsOrigin: its own code began the recovery, and the previous service accepted that code.
	KnowsOrigin bool
	// Leads: it is the primary, and has a working quorum of the nodes that have seats now. An
	// approval is given only once, so none is asked for that could not be committed.
	Leads bool
	// Unseals: its machine has opened the newest secret of the previous service.
	Unseals bool
}

// Status is what a service answers about its approvals.
type Status = witness.ApprovalStatus

// Status says whether the service is ready for approvals, and for whom it waits. name returns a
// member as people know it.
func (t *Tally) Status(p Primary, name func(member string) string) Status {
	s := Status{
		Rule: t.Rule, Needed: t.Needed(), Approval: t.Expected, WaitingFor: t.describeObstacle(p),
		Approved: append([]string{}, t.Approved...), Missing: append([]string{}, t.Missing...),
	}
	s.Ready = s.WaitingFor == ""
	if more := s.Needed - len(s.Approved); s.Ready && more > 0 {
		s.WaitingFor = fmt.Sprintf("The service waits for the followers of %d of these members: %s.", more, formatMembers(t.Missing, name))
	}
	return s
}

// CanOpen reports whether the primary writes the opening now. It waits for no further seat, because
// followers that have approved can approve no other service.
func (t *Tally) CanOpen(p Primary) bool {
	p.QuorumFor = SeatDelay
	return t.describeObstacle(p) == "" && t.CheckOpens() == nil
}

// describeObstacle says why the service is not ready, or returns "".
func (t *Tally) describeObstacle(p Primary) string {
	const byMembers = "The service waits for its members to run `concordat recover approve`: %v."
	if err := t.CheckAllowed(); err != nil {
		return fmt.Sprintf(byMembers, err)
	}
	switch err := t.CheckApprovable(); {
	case t.Seats.Unseated > 0:
		return fmt.Sprintf(byMembers, err)
	case err != nil:
		return fmt.Sprintf("The service waits for operators to start their nodes: %v.", err)
	case !p.KnowsOrigin:
		return fmt.Sprintf(byMembers, "this node does not know that listed code began the recovery")
	case !p.Leads:
		return "The service waits for a primary that a quorum of its nodes answer."
	case !p.Unseals:
		return fmt.Sprintf(byMembers, "the primary has not sealed the newest ledger secret")
	case t.SeatedAt > p.Committed:
		return "The service waits for its nodes to commit their seats."
	case t.Seats.Taken < t.Seats.Seats && p.QuorumFor < SeatDelay:
		return "The service waits a few seconds for the nodes of its vacant seats."
	}
	return ""
}

// maxNamed is the number of members that a sentence names.
const maxNamed = 16

func formatMembers(ids []string, name func(string) string) string {
	var names []string
	for _, id := range ids[:min(len(ids), maxNamed)] {
		names = append(names, name(id))
	}
	if more := len(ids) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}
