// vote.go has the rules of a recovery without members. No follower keeps two successors from
// opening there, so a node does not join the best one. It gives that one its only vote.

package boot

import (
	"cmp"
	"slices"
	"time"

	"concordat/governance/tables"
)

// Unattended has the settings of a node that may reopen its service without members.
type Unattended struct {
	Address   string   // of this node, as Addresses has it
	Addresses []string // of all nodes that recover
	// RetryDelay is the delay between two polls. After Timeout a quorum is enough.
	RetryDelay, Timeout time.Duration
	// Minority lets the node go on after Timeout even without a quorum.
	Minority bool
}

// Ballot is in the answer of a node that recovers without members.
type Ballot struct {
	// Address is the node's own name for itself, so that it counts once under two names.
	Address string `json:"address"`
	// Listed counts its configured addresses, and Trusted the trusted nodes of its ledger.
	Listed  int `json:"listed"`
	Trusted int `json:"trusted"`
	// Late: its ledger ends before it joined the service, and so may lack commits. It has no vote.
	Late bool `json:"late,omitempty"`
	Pledge
}

// Pledge is what a node must not forget during the recovery of one service.
type Pledge struct {
	// Vote is the address of the node that it voted for. It never changes.
	Vote string `json:"vote,omitempty"`
	Veto Veto   `json:"veto,omitzero"`
}

func (a *Answer) hasBallot() bool { return a.Ballot.Address != "" }

// name returns the address by which votes and vetoes name a node.
func (s *Seen) name() string { return cmp.Or(s.Ballot.Address, s.Address) }

// Why a node that has waited for all others does not go on.
const (
	reasonLate           = "the ledger here ends before this node was one of the service's, so it has no vote"
	reasonLedgerTooShort = "a node once had a longer ledger than any that answers now: start the other nodes, or let members open the service"
	reasonNoQuorum       = "more than half of the nodes have to answer, and fewer do: start the others, or let members open the service"
	reasonNoWinner       = "no node that answers has the votes of more than half yet: if that lasts, let members open the service"
)

// decideUnattended never decides Reopen on two nodes with votes for the same service: their quorums
// share a node, which votes once.
func (v *View) decideUnattended() Decision {
	others := v.listOthers()
	if v.Self.Phase == Unsealing {
		return v.decideOpening(others)
	}
	pledge := v.Self.Ballot.Pledge
	pledge.Veto = v.mergeVetoes(others)
	var d Decision
	switch i := slices.IndexFunc(others, v.continuesLedger); {
	case i >= 0:
		d = giveWayTo(&others[i])
	case v.Self.Phase == Open:
		d = decide(Stay, "members opened the service")
	case pledge.Veto != Veto{}:
		d = decide(Wait, "%s", pledge.Veto.advice())
	default:
		d, pledge.Vote = v.decideVote(v.countBallots(others))
	}
	d.Pledge = pledge
	return d
}

func giveWayTo(s *Seen) Decision {
	return Decision{Action: Join, Target: s, Reason: s.name() + " goes on with the service"}
}

// decideVote also returns the node's vote, "" if it has given none yet.
func (v *View) decideVote(t *tally) (Decision, string) {
	own, isOverdue := &v.Self, v.Elapsed.Boot >= v.Unattended.Timeout
	vote, missing := own.Ballot.Vote, listAddresses(v.missingSeats(v.recoversSameService))
	switch {
	case v.isElected(t, isOverdue):
		return decide(Reopen, "no node that answers has a better claim"), vote
	case own.Ballot.Late:
		return decide(Wait, reasonLate), vote
	case t.isBestIncomplete():
		return decide(Wait, reasonLedgerTooShort), vote
	case !t.isQuorum(len(t.voters)) && missing == "":
		return decide(Wait, "%s; the list of addresses lacks some", reasonNoQuorum), vote
	case !t.isQuorum(len(t.voters)):
		return decide(Wait, "%s; it misses %s", reasonNoQuorum, missing), vote
	case vote == "" && missing != "" && !isOverdue:
		return decide(Wait, "a quorum answers, and it waits until failover_timeout for %s",
			missing), vote
	case vote == "":
		vote = t.choose()
	}
	return decide(Wait, reasonNoWinner), vote
}

func (v *View) isElected(t *tally, isOverdue bool) bool {
	own := &v.Self
	switch {
	case own.Floor != own.Position: // votes from before a restart were for the longer ledger
		return false
	case t.isQuorum(len(t.voters)):
		return t.isQuorum(t.countVotes(own.Address))
	}
	return v.Unattended.Minority && isOverdue && !t.isBestIncomplete() &&
		bestOf(t.voters).Address == own.Address
}

func (v *View) recoversSameService(s *Seen) bool {
	return s.hasBallot() && s.Phase == Waiting && s.Position.Service == v.Self.Position.Service
}

// tally has the nodes that recover the same service, with this one. Each is there once.
type tally struct {
	voters []Seen
	late   int
}

func (v *View) countBallots(others []Seen) *tally {
	t, counted := &tally{}, map[string]bool{}
	for _, s := range append([]Seen{v.Self.asSeen()}, others...) {
		if s.Address = s.name(); counted[s.Address] || !v.recoversSameService(&s) {
			continue
		}
		if counted[s.Address] = true; s.Ballot.Late {
			t.late++
		} else {
			t.voters = append(t.voters, s)
		}
	}
	return t
}

// isQuorum counts the most seats that any voter knows, because one configured list may be shorter,
// and one ledger older, than the others. A late node has no seat.
func (t *tally) isQuorum(some int) bool {
	all := 0
	for _, s := range t.voters {
		all = max(all, s.Ballot.Listed-t.late, s.Ballot.Trusted)
	}
	seats, taken := uint64(all), uint64(some)
	count := tables.SeatCount{Seats: seats, Taken: taken, Voting: seats, TakenVoting: taken}
	return count.HasQuorum()
}

func (t *tally) countVotes(address string) (n int) {
	for _, s := range t.voters {
		if s.Ballot.Vote == address {
			n++
		}
	}
	return n
}

// bestOf returns the zero Seen if there is no candidate.
func bestOf(candidates []Seen) (best Seen) {
	for i, s := range candidates {
		if i == 0 || s.isBetterThan(&best) {
			best = s
		}
	}
	return best
}

// isBestIncomplete reports whether a node had more of the ledger than the best one has. That may
// have been committed.
func (t *tally) isBestIncomplete() bool {
	best := bestOf(t.voters).Position
	return slices.ContainsFunc(t.voters, func(s Seen) bool { return s.Floor.After(best) })
}

// choose returns the best node that has a vote already, or else the best of all. The node that gave
// the earlier vote had heard a quorum too. So a node that starts later splits no votes.
func (t *tally) choose() string {
	voted := slices.DeleteFunc(slices.Clone(t.voters), func(s Seen) bool {
		return t.countVotes(s.Address) == 0
	})
	return cmp.Or(bestOf(voted).Address, bestOf(t.voters).Address)
}

// minOpeningPolls is how often a node that opens asks one that does not answer. A busy machine may
// miss one probe.
const minOpeningPolls = 3

// decideOpening is for a node that shows its opening, before that has any effect. Without a quorum
// two nodes can get so far. Both ask only after they show it, so at least one sees the other. The
// better one waits until the other has ended, but gives way to one that serves or stays.
func (v *View) decideOpening(others []Seen) Decision {
	own, pledge := v.Self.asSeen(), v.Self.Ballot.Pledge
	prevails := func(s Seen) bool {
		s.Address = s.name()
		return v.continuesLedger(s) && (!s.hasBallot() || s.isBetterThan(&own) ||
			v.Elapsed.Boot >= v.Unattended.Timeout)
	}
	// A rival for the same service is no veto yet, since it may give way.
	bystanders := slices.DeleteFunc(slices.Clone(others), func(s Seen) bool {
		return v.continuesLedger(s) && !v.Self.Lineage.Lacks(s.Known.Services)
	})
	d := decide(Reopen, "no other node reopens the service")
	switch i, veto := slices.IndexFunc(others, prevails), v.mergeVetoes(bystanders); {
	case i >= 0:
		d, pledge.Veto = giveWayTo(&others[i]), v.mergeVetoes(others)
	case veto != Veto{}:
		d, pledge.Veto = decide(GiveUp, "%s", veto.advice()), veto
	case slices.ContainsFunc(others, v.continuesLedger):
		d = decide(Wait, "it waits until another node that reopens the service gives way")
	case v.Polls < minOpeningPolls && len(v.Seen) < len(v.Self.Seats)-1:
		d = decide(Wait, "it asks the silent nodes again before it opens")
	}
	d.Pledge = pledge
	return d
}
