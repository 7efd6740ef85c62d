// Package boot decides what a node with command.type Auto does: found a service, join one, or begin
// a successor. It also decides which node reopens a service without members.
// node/cluster/recovery/DESIGN.md has the protocol.
//
// Decide is a pure function. A Boot reads the disk, polls the other seats, verifies what they
// offer, and calls Decide until the node must restart. A Voter does that for a node that recovers
// without members.
//
// Goroutines: one for each address during a poll.
package boot

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Action is what a node does next.
type Action string

// The actions.
const (
	Found      Action = "found"
	FoundAgain Action = "found again"
	Recover    Action = "recover" // without the other seats, as command.type Recover does
	Join       Action = "join"
	Begin      Action = "begin a successor"
	Reopen     Action = "reopen" // its successor, without members
	Stay       Action = "stay"
	GiveUp     Action = "give up" // and boot again, with new keys
	Wait       Action = "wait"
)

// Decision is the result of Decide.
type Decision struct {
	Action Action
	// Target is the node to join.
	Target *Seen
	// Reason is one sentence. It is "" for a node of an open service with a primary.
	Reason string
	// Refusal is what the next node of the process remembers, if this one gives up.
	Refusal Refusal
	// Pledge is what a node that recovers without members stores before it acts.
	Pledge Pledge
}

const (
	// seatDelay is how long a node waits for all seats before a quorum is enough.
	seatDelay = 5 * time.Second
	// lostAfterElections is the number of election timeouts without a primary after which a node
	// may give up.
	lostAfterElections = 4
	// silentDelay is the same if the missing voters are silent, and may only be cut off.
	silentDelay = 30 * time.Second
	// giveWayTimeout is how long a successor may gain no seat and no approval while a better seat
	// waits. An earlier end could waste an approval that is on its way.
	giveWayTimeout = 30 * time.Second
)

// Decide returns what a node does next.
func Decide(v *View) Decision {
	if v.Unattended != nil {
		return v.decideUnattended()
	}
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
	isNext := func(s *Seen) bool {
		return v.mayJoinService(s) && s.Address > v.Self.Refusal.Address
	}
	if s := cmp.Or(v.find(isNext), v.find(v.mayJoinService)); s != nil {
		return v.join(s, "a running service")
	}
	if v.Self.MustRecover {
		return decide(Recover, "its folder has that instruction: each member now runs `concordat recover approve`")
	}
	if s := v.bestSuccessor(); s != nil {
		return v.join(s, "a successor")
	}
	if s := v.find(v.isClockObstacle); s != nil {
		return decide(Wait, "%s", v.describeClock(s))
	}
	if s := v.find(v.isLiveService); s != nil && (s.Verified || v.Self.Position.IsZero()) {
		return decide(Wait, "%s", v.describeWaitFor(s))
	}
	if len(v.Seen) == 1 && v.Seen[0].Retired && v.Self.Ledger.IsZero() {
		return decide(Wait, "the node at %s is retired: name another as command.join.target_rpc_address", v.Seen[0].Address)
	}
	if v.mayFoundAgain() {
		return decide(FoundAgain, "its service has ended before the opening")
	}
	if v.Self.Position.IsZero() {
		return decide(Wait, "%s", v.Self.Obstacle)
	}
	if why := v.reasonNotToBegin(); why != "" {
		return decide(Wait, "%s", why)
	}
	return decide(Begin, "a quorum of seats waits, and no better one has gathered it")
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

// mayJoinService keeps a wrong clock out, because any node may become the primary.
func (v *View) mayJoinService(s *Seen) bool {
	leavesOpened := v.Self.hasOpenedLedger() && s.isOtherAttempt(v.Self.Ledger.Service)
	return s.Verified && s.isServing() && s.Recoveries >= v.Self.Ledger.Recoveries &&
		!v.isAbsent(s) && !leavesOpened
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
		if s := &v.Seen[i]; v.mayJoinSuccessor(s) && !v.isAbsent(s) &&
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
	if s := v.findProven(v.hasLaterService); s != nil {
		return v.describeWaitFor(s)
	}
	if s := v.findProven(v.hasStandingSuccessor); s != nil {
		return v.describeWaitFor(s)
	}
	ahead := v.seatsAhead()
	missing := listAddresses(v.missingSeats(v.wouldJoin))
	switch {
	case v.canGatherQuorum() && v.Elapsed.Quorum >= v.beginDelay():
		return ""
	case len(ahead) > 0:
		return v.describeWaitFor(ahead[0])
	case !v.isQuorum(v.wouldJoin):
		return fmt.Sprintf("it waits for a quorum of seats, and misses %s: start those nodes, or let this one reach them; only if most machines are lost, use command.type Recover", missing)
	case !v.canGatherQuorum():
		return "it waits until another seat reaches it: if that lasts, check the network to " +
			v.Self.Address
	}
	return "it has a quorum of seats, and waits a moment for " + missing
}

// beginDelay is how long a quorum waits before this node begins. Each seat that is ahead has one
// turn, so the nodes that pass it over do not all begin at once.
func (v *View) beginDelay() time.Duration {
	turns := time.Duration(len(v.seatsAhead())) * v.turnTimeout()
	switch {
	case len(v.missingSeats(v.wouldJoin)) == 0:
		return turns
	case v.Elapsed.Busy < seatDelay: // a node will wait once it has read its disk, or given up
		return turns + seatDelay + v.lostDelay()
	}
	return turns + seatDelay
}

// seatsAhead returns the nodes that may gather a quorum, or prove their service, before this one
// tries.
func (v *View) seatsAhead() (ahead []*Seen) {
	for i := range v.Seen {
		if s := &v.Seen[i]; v.isAhead(s) && !v.isAbsent(s) {
			ahead = append(ahead, s)
		}
	}
	return ahead
}

func (v *View) isAhead(s *Seen) bool {
	own := v.Self.Position
	return v.isBetterCandidate(s) || v.isLiveService(s) || v.hasLaterService(s) ||
		v.hasStandingSuccessor(s) ||
		s.isSuccessor() && s.Position.Service == own.Service && !own.After(s.Position)
}

func (v *View) describeWaitFor(s *Seen) string {
	switch {
	case v.isLiveService(s):
		return fmt.Sprintf("%s has a service that this node cannot verify: %s", s.Address, s.Doubt)
	case v.hasLaterService(s):
		return fmt.Sprintf("it waits for %s, which has a later service than the ledger here", s.Address)
	case !s.isSuccessor():
		return fmt.Sprintf("it waits for %s, whose ledger is as good or better, to begin a successor with a quorum of seats", s.Address)
	case v.Self.Position.After(s.Position):
		return fmt.Sprintf("it has a better ledger than the successor at %s, and waits until that opens or gives way", s.Address)
	case s.Doubt != "":
		return fmt.Sprintf("%s has a successor that this node cannot verify: %s", s.Address, s.Doubt)
	}
	return "it waits until it can join the successor at " + s.Address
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

// hasStandingSuccessor reports whether a node has a successor of the service here that may open.
func (v *View) hasStandingSuccessor(s *Seen) bool {
	return s.isSuccessor() && s.Position.Service == v.Self.Position.Service && s.HasQuorum &&
		s.HasPrimary
}

func (v *View) isBetterCandidate(s *Seen) bool {
	own := v.Self.asSeen()
	// The target may be another name of a seat.
	return s.Phase == Waiting && s.Position.isComparable(own.Position) && s.isBetterThan(&own) &&
		(s.Position != own.Position || v.isSeat(s.Address))
}

// isBetterThan orders the nodes that could continue a service, in the same way on all of them.
func (s *Seen) isBetterThan(o *Seen) bool {
	switch {
	case s.Position.After(o.Position) || o.Position.After(s.Position):
		return s.Position.After(o.Position)
	case s.Sealed != o.Sealed:
		return s.Sealed
	}
	return s.Address < o.Address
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

func (v *View) decideJoining() Decision {
	if why := v.reasonToStopJoining(); why != "" {
		return decide(GiveUp, "%s", why)
	}
	if v.isStalling() && v.Elapsed.Stalled >= v.turnTimeout() {
		d := decide(GiveUp, "the successor at %s gathers no quorum of seats", v.Self.Target)
		d.Refusal = Refusal{Service: v.Self.Service, Reason: d.Reason}
		return d
	}
	if v.Self.Trusted {
		return decide(Stay, "it fetches the ledger of the service at %s", v.Self.Target)
	}
	return decide(Stay, "it waits until the service at %s gives it a seat, or members trust it: GET /node/network/lag there says why it has none", v.Self.Target)
}

// reasonToStopJoining returns "" unless other nodes show that new keys would be of use. Silence
// shows nothing, and the members' votes are for the present keys. A trusted node goes on while its
// service runs at all, because that may need its vote for a primary.
func (v *View) reasonToStopJoining() string {
	own := &v.Self
	hasOtherService := func(s *Seen) bool { return s.isRunning() && s.Service != own.Service }
	mayHelpSuccessor := own.Trusted || len(own.Seats) > 0 && !own.Barred
	endsUnopened := func(s *Seen) bool { return s.Unopened.Service == own.Service }
	if len(v.Seen) == 0 ||
		!mayHelpSuccessor && v.find(hasOtherService) == nil && v.find(endsUnopened) == nil {
		return ""
	}
	if v.find(v.isInOwnService) == nil && v.answerAt(own.Target) != nil {
		return "the service that it joins has ended at " + own.Target
	}
	runs := v.find(v.provesOwnService) != nil
	if v.Elapsed.NoPrimary >= v.lostDelay() && !(runs && own.Trusted) {
		return "the service that it joins has no primary"
	}
	return ""
}

func (v *View) decideRunning() Decision {
	own := &v.Self
	if own.Removed {
		return decide(Stay, "members removed it from the service: the operator of this node can stop it, once no other node needs its ledger")
	}
	if why := v.reasonToGiveUp(); why != "" {
		return decide(GiveUp, "%s", why)
	}
	missing := listAddresses(v.missingSeats(v.isInOwnService))
	better := v.find(v.hasBetterLedger)
	switch {
	case own.isBeginning():
		return decide(Stay, "it reads the ledger for its successor")
	case own.Phase == Successor && !own.HasQuorum:
		return decide(Stay, "its successor waits for a quorum of seats, and misses %s", missing)
	case !own.HasPrimary && missing != "":
		return decide(Stay, "its service has no primary, and misses %s", missing)
	case !own.HasPrimary:
		return decide(Stay, "its service has no primary")
	case better != nil:
		return decide(Stay, "%s", v.describeBetterLedger(better))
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
	if why := v.reasonToGiveWay(); why != "" {
		return why
	}
	if v.Elapsed.NoPrimary >= v.survivorDelay() && v.isQuorumGone() {
		return "its service has no primary, and too many of its nodes have ended"
	}
	waits := func(s *Seen) bool { return s.Phase == Waiting && !s.Floor.IsZero() }
	if own.HasRule && v.Elapsed.NoPrimary >= max(silentDelay, v.lostDelay()) && v.isQuorum(waits) {
		return "its service has no primary, and a quorum of seats waits for a successor"
	}
	return ""
}

// survivorDelay is how long a node goes on without a primary and without a quorum. If a node with
// new keys runs in its service, the seats here may only be old. Otherwise nothing is left to wait
// for, and the other seats wait for this one.
func (v *View) survivorDelay() time.Duration {
	showsLife := func(s *Seen) bool {
		hasSeat := func(seat Seat) bool { return seat.Node == s.Node }
		return v.isInOwnService(s) && (s.HasPrimary || !slices.ContainsFunc(v.Self.Seats, hasSeat))
	}
	if v.Self.Phase != Open || v.find(showsLife) != nil {
		return v.lostDelay()
	}
	return v.ElectionTimeout / 2
}

// isQuorumGone reports whether so many voters have ended that the others cannot elect a primary. A
// voter has ended if another process answers at its address. In a founding one is enough: the group
// may be changing from two voters to three, and then needs both.
func (v *View) isQuorumGone() bool {
	ended := 0
	for _, seat := range v.Self.Seats {
		if s := v.answerAt(seat.Address); seat.Voting && s != nil && s.Node != seat.Node {
			ended++
		}
	}
	return ended > 0 && (v.Self.Phase == Founded || 2*ended >= countVoting(v.Self.Seats))
}
