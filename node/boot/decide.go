// Package boot decides what a node with command.type Auto does: found a service, join one, or begin
// a successor. node/recovery/DESIGN.md has the protocol.
//
// Decide is a pure function. A Boot reads the disk, polls the other seats, verifies what they
// offer, and calls Decide until the node must restart.
//
// Goroutines: one for each address during a poll.
package boot

import (
	"fmt"
	"strings"
	"time"
)

// Action is what a node does next.
type Action string

// The actions.
const (
	Found  Action = "found"
	Join   Action = "join"
	Begin  Action = "begin a successor"
	Stay   Action = "stay"
	GiveUp Action = "give up" // and boot again, with new keys
	Wait   Action = "wait"
)

// Decision is the result of Decide.
type Decision struct {
	Action Action
	// Target is the node to join.
	Target *Seen
	// Reason is one sentence. It is "" for a node of an open service with a primary.
	Reason string
}

const (
	// seatDelay is how long a node waits for all seats before a quorum is enough.
	seatDelay = 5 * time.Second
	// lostAfterElections is the number of election timeouts without a primary after which a node
	// may give up.
	lostAfterElections = 4
	// silentDelay is the same if the missing voters are silent, and may only be cut off.
	silentDelay = 30 * time.Second
	// approvalTimeout is how long a successor with a quorum waits for its first approval before it
	// gives way to a better ledger. An earlier end could waste an approval that is on its way.
	approvalTimeout = 30 * time.Second
)

// Decide returns what a node does next.
func Decide(v *View) Decision {
	switch v.Self.Phase {
	case Reading:
		return decide(Wait, "it reads its ledger")
	case Waiting:
		return v.decideWaiting()
	case Joining:
		return v.decideJoining()
	}
	return v.decideRunning()
}

func decide(a Action, format string, args ...any) Decision {
	return Decision{Action: a, Reason: fmt.Sprintf(format, args...)}
}

func (v *View) lostDelay() time.Duration { return lostAfterElections * v.ElectionTimeout }

func (v *View) decideWaiting() Decision {
	if v.Self.MayFound {
		return decide(Found, "it has founding members, and knows no service")
	}
	if s := v.find(v.mayJoinService); s != nil {
		return v.join(s, "an open service")
	}
	if s := v.bestSuccessor(); s != nil {
		return v.join(s, "a successor")
	}
	if s := v.find(v.isLiveService); s != nil {
		return decide(Wait, "%s has a service that this node cannot verify: %s", s.Address, s.Doubt)
	}
	if v.Self.Position.IsZero() {
		return decide(Wait, "%s", v.Self.Obstacle)
	}
	if why := v.reasonNotToBegin(); why != "" {
		return decide(Wait, "%s", why)
	}
	return decide(Begin, "a quorum of seats waits, and none has a better ledger")
}

func (v *View) join(s *Seen, what string) Decision {
	if r := v.Self.Refusal; r.Service == s.Service && v.Elapsed.Boot < r.Backoff {
		return decide(Wait, "it asks again soon, after this failure: %s", r.Reason)
	}
	return Decision{Action: Join, Target: s, Reason: s.Address + " has " + what}
}

// isLiveService reports whether a node serves, in the service of the ledger here or one that may be
// later.
func (v *View) isLiveService(s *Seen) bool {
	own := v.Self.Ledger
	return s.isServing() && (own.IsZero() || s.Recoveries > own.Recoveries ||
		s.Service == own.Service)
}

func (v *View) mayJoinService(s *Seen) bool {
	return s.Verified && s.isServing() && s.Recoveries >= v.Self.Ledger.Recoveries
}

// mayJoinSuccessor is what keeps each commit: no seat joins a successor that lacks a part of its
// ledger. A node without a floor may have lost the only other copy of a commit.
func (v *View) mayJoinSuccessor(s *Seen) bool {
	floor := v.Self.Floor
	return s.Verified && s.isSuccessor() && s.HasPrimary && s.Position.isComparable(floor) &&
		!floor.After(s.Position) && (!v.Self.Barred || s.Position.After(floor))
}

// bestSuccessor returns the successor to join, nil if there is none.
func (v *View) bestSuccessor() (best *Seen) {
	for i := range v.Seen {
		if s := &v.Seen[i]; v.mayJoinSuccessor(s) &&
			(best == nil || outranks(&s.Answer, &best.Answer)) {
			best = s
		}
	}
	return best
}

// outranks orders two successors, in the same way on all their nodes.
func outranks(a, b *Answer) bool {
	switch {
	case a.HasQuorum != b.HasQuorum:
		return a.HasQuorum
	case a.Position != b.Position:
		return a.Position.After(b.Position)
	}
	return a.Service < b.Service
}

// reasonNotToBegin returns for whom a node with a position waits, "" if it begins a successor.
func (v *View) reasonNotToBegin() string {
	if s := v.find(v.hasLaterService); s != nil {
		return fmt.Sprintf("it waits for %s, which has a later service than the ledger here", s.Address)
	}
	if s := v.find(v.hasStandingSuccessor); s != nil && s.Doubt != "" {
		return fmt.Sprintf("%s has a successor that this node cannot verify: %s", s.Address, s.Doubt)
	} else if s != nil {
		return fmt.Sprintf("it waits until it can join the successor at %s", s.Address)
	}
	missing := listAddresses(v.missingSeats(v.wouldJoin))
	if s := v.find(v.isBetterCandidate); s != nil {
		return fmt.Sprintf("it waits for %s, whose ledger is as good or better, to begin a successor with a quorum of seats", s.Address)
	}
	if !v.isQuorum(v.wouldJoin) {
		return fmt.Sprintf("it waits for a quorum of seats, and misses %s: start those nodes, or if most machines are lost, use command.type Recover", missing)
	}
	delay := seatDelay
	if v.Elapsed.Busy < seatDelay { // a node will wait once it has read its disk, or given up
		delay += v.lostDelay()
	}
	if missing != "" && v.Elapsed.Quorum < delay {
		return "it has a quorum of seats, and waits a moment for " + missing
	}
	return ""
}

// hasLaterService reports whether a node shows an opened service after the position here. A node's
// own successor does not count: others may see its opening first.
func (v *View) hasLaterService(s *Seen) bool {
	isLater := func(recoveries uint64, service string) bool {
		return recoveries > v.Self.Position.Recoveries && service != v.Self.Service
	}
	return s.Phase == Open && isLater(s.Recoveries, s.Service) ||
		isLater(s.Position.Recoveries, s.Position.Service) ||
		isLater(s.Floor.Recoveries, s.Floor.Service)
}

// hasStandingSuccessor reports whether a node has a successor of the service here that will not
// give way to this node.
func (v *View) hasStandingSuccessor(s *Seen) bool {
	own := v.Self.Position
	return s.isSuccessor() && s.Position.Service == own.Service &&
		(s.HasQuorum || !own.After(s.Position))
}

func (v *View) isBetterCandidate(s *Seen) bool {
	own := &v.Self
	switch {
	case s.Phase != Waiting || !s.Position.isComparable(own.Position):
		return false
	case s.Position != own.Position:
		return s.Position.After(own.Position)
	case !v.isSeat(s.Address): // the target may be another name of a seat
		return false
	case s.Sealed != own.Sealed:
		return s.Sealed
	}
	return s.Address < own.Address
}

func (v *View) isSeat(address string) bool {
	for _, seat := range v.Self.Seats {
		if seat.Address == address {
			return true
		}
	}
	return false
}

func listAddresses(seats []Seat) string {
	list := make([]string, len(seats))
	for i, s := range seats {
		list[i] = s.Address
	}
	return strings.Join(list, ", ")
}

// decideJoining lets a trusted node go on while its service runs at all, because that may need its
// vote for a primary.
func (v *View) decideJoining() Decision {
	runs := v.find(v.isInOwnService) != nil
	if !runs && v.answerAt(v.Self.Target) != nil {
		return decide(GiveUp, "the service that it joins has ended at %s", v.Self.Target)
	}
	if v.Elapsed.NoPrimary >= v.lostDelay() && !(runs && v.Self.Trusted) {
		return decide(GiveUp, "the service that it joins has no primary")
	}
	if v.Self.Trusted {
		return decide(Stay, "it fetches the ledger of the service at %s", v.Self.Target)
	}
	return decide(Stay, "it waits until the service at %s gives it a seat, or members trust it: GET /node/network/lag there says why it has none", v.Self.Target)
}

func (v *View) decideRunning() Decision {
	own := &v.Self
	if own.Removed {
		return decide(Stay, "members removed it: stop it, once no other node needs its ledger")
	}
	if why := v.reasonToGiveUp(); why != "" {
		return decide(GiveUp, "%s", why)
	}
	missing := listAddresses(v.missingSeats(v.isInOwnService))
	switch {
	case own.Phase == Successor && len(own.Seats) == 0:
		return decide(Stay, "it reads the ledger for its successor")
	case own.Phase == Successor && !own.HasQuorum:
		return decide(Stay, "its successor waits for a quorum of seats, and misses %s", missing)
	case !own.HasPrimary && missing != "":
		return decide(Stay, "its service has no primary, and misses %s", missing)
	case !own.HasPrimary:
		return decide(Stay, "its service has no primary")
	case own.Phase == Founded:
		return decide(Stay, "its service waits for the members' vote that opens it")
	case own.Phase == Successor && own.HasRule:
		return decide(Stay, "its successor waits for the members' followers: GET /gov/recovery/approvals says for which")
	case own.Phase == Successor:
		return decide(Stay, "its successor waits for the members: each runs `concordat recover approve`")
	case own.Phase == Unsealing:
		return decide(Stay, "its successor needs the members' shares, unless a node has unsealed the secret, and then reads the private ledger")
	}
	return Decision{Action: Stay}
}

func (v *View) reasonToGiveUp() string {
	own := &v.Self
	if own.Phase == Successor {
		if s := v.find(v.hasLaterService); s != nil {
			return s.Address + " has a later service than its successor continues"
		}
		if s := v.find(v.supersedesSuccessor); s != nil && !own.HasQuorum {
			return s.Address + " has an open service, a better ledger or a better successor"
		}
		isBetter := func(s *Seen) bool { return s.Phase == Waiting && v.supersedesSuccessor(s) }
		if s := v.find(isBetter); s != nil && own.HasRule && !own.HasApprovals &&
			v.Elapsed.Seated >= approvalTimeout {
			return s.Address + " has a better ledger, and no follower approves its successor"
		}
	}
	if v.Elapsed.NoPrimary >= v.lostDelay() && v.isQuorumGone() {
		return "its service has no primary, and too many of its nodes have ended"
	}
	waits := func(s *Seen) bool { return s.Phase == Waiting && !s.Floor.IsZero() }
	if own.HasRule && v.Elapsed.NoPrimary >= max(silentDelay, v.lostDelay()) && v.isQuorum(waits) {
		return "its service has no primary, and a quorum of seats waits for a successor"
	}
	return ""
}

// supersedesSuccessor reports whether a successor without a quorum has to give way to a node.
func (v *View) supersedesSuccessor(s *Seen) bool {
	own := &v.Self
	switch {
	case s.Service == own.Service:
		return false
	case s.isServing():
		return s.Service == own.Position.Service
	case s.Position.Service != own.Position.Service:
		return false
	case s.isSuccessor():
		return !own.Position.After(s.Position) && outranks(&s.Answer, &own.Answer)
	}
	return s.Position.After(own.Position)
}

// isQuorumGone reports whether so many voters have ended that the others cannot elect a primary. A
// voter has ended if another process answers at its address.
func (v *View) isQuorumGone() bool {
	ended := 0
	for _, seat := range v.Self.Seats {
		if s := v.answerAt(seat.Address); seat.Voting && s != nil && s.Node != seat.Node {
			ended++
		}
	}
	return ended > 0 && 2*ended >= countVoting(v.Self.Seats)
}
