// view.go has all that a decision depends on.

package boot

import (
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/node/cluster/recovery/lineage"
)

// Seat is a seat of the ledger here, or of the node's service.
type Seat struct {
	Address string // where its node answers
	Voting  bool
	Node    string // the id of the node that has or had it
}

// Self is what a node knows about itself.
type Self struct {
	Answer
	// Address is that of its seat, "" if it has none.
	Address string
	Seats   []Seat
	// Ledger is the newest service that its disk shows, also if that cannot be replayed. It is zero
	// without a ledger.
	Ledger Position
	// Lineage has the services of its ledger, if it recovers without members.
	Lineage lineage.Lineage
	// ReadTime is how long it took to read the disk.
	ReadTime time.Duration
	// Obstacle says in one sentence why a waiting node has no Position.
	Obstacle string
	// Barred: the ledger here gives it no seat, or does not list its code.
	Barred bool
	// MayFound: it has no ledger and no service certificate, but founding members, and no target
	// but itself, and its instruction does not forbid it.
	MayFound bool
	// IsFounder: `init service` has written its folder.
	IsFounder bool
	// MustRecover: it has the instruction to recover the service of its ledger, and that recovery
	// has not opened.
	MustRecover bool
	// Target is where a joining node asks, and Trusted whether it has got the service's secrets.
	Target  string
	Trusted bool
	// Fetched counts the pieces of the ledger and of snapshots that it got from that service.
	Fetched int
	// Removed: it saw that members removed it.
	Removed bool
	// HasRule: followers may approve a successor of its service.
	HasRule bool
	// Approvals counts the followers that have approved its successor, and so can approve no other.
	Approvals int
	// Irreplaceable: the other followers are too few to open another successor.
	Irreplaceable bool
	// Refusal is why the last attempt of this process to join ended.
	Refusal Refusal
}

func (s *Self) asSeen() Seen { return Seen{Address: s.Address, Answer: s.Answer} }

// isBeginning reports whether the node still reads the ledger for its own successor.
func (s *Self) isBeginning() bool { return s.Phase == Successor && len(s.Seats) == 0 }

// Refusal keeps a node from asking the same service again at once.
type Refusal struct {
	Service, Reason string
	Backoff         time.Duration
	// Address is where it asked. It asks at the next one then.
	Address string
}

// Seen is the answer of another node.
type Seen struct {
	Address string
	Answer
	// Verified: the answer comes from a service of this ledger. If that is not proven, Doubt says
	// why.
	Verified bool
	Doubt    string
}

// Elapsed has the times that a decision depends on. Timers keeps them.
type Elapsed struct {
	Boot      time.Duration // since the node made its keys
	Quorum    time.Duration // since enough seats wait
	NoPrimary time.Duration // since its service had a primary; for a joining node, without silence
	// Busy is the time since another node answered that it does not wait. It may be restarting.
	Busy time.Duration
	// Stalled is how long its successor has kept others from trying, since its last new seat or
	// approval, or the last piece that this node fetched.
	Stalled time.Duration
	// NoPiece is the time since it began to join, or has last fetched a piece.
	NoPiece time.Duration
}

// View is the input of Decide.
type View struct {
	Self            Self
	Seen            []Seen
	Elapsed         Elapsed
	ElectionTimeout time.Duration
	// Unattended is nil unless the node recovers without members. Elapsed.Boot and Polls then count
	// from the beginning of its phase.
	Unattended *Unattended
	Polls      int
}

// Timers measures Elapsed for one node, from its keys to its next restart. The zero value is ready.
type Timers struct {
	boot, noQuorum, primary, busy, progress, piece, last time.Time
	// gains counts the seats, approvals and fetched pieces at the last decision.
	gains   int
	fetched int // the pieces among them
}

// Advance sets v.Elapsed. It must be called before each decision.
func (t *Timers) Advance(now time.Time, v *View) {
	if t.boot.IsZero() {
		*t = Timers{now, now, now, now, now, now, now, 0, 0}
	}
	if v.Self.Phase != Waiting || !v.canGatherQuorum() {
		t.noQuorum = now
	}
	if v.Self.Phase == Joining && len(v.Seen) == 0 { // only others can tell it of a primary
		t.primary = t.primary.Add(now.Sub(t.last))
	}
	t.last = now
	if v.Self.Phase != Joining || v.Self.Fetched > t.fetched {
		t.piece = now
	}
	// A download can fill a thin link, so that no probe gets through.
	isOnlyFetching := len(v.Seen) == 0 && v.Self.Fetched > t.fetched
	if t.fetched = v.Self.Fetched; v.Self.Service == "" || v.hasPrimary() || isOnlyFetching {
		t.primary = now
	}
	if v.find(v.isBusy) != nil {
		t.busy = now
	}
	gains := countVoting(v.Self.Seats) + v.Self.Approvals + v.Self.Fetched
	if gains > t.gains || !v.isStalling() {
		t.progress = now
	}
	t.gains = gains
	v.Elapsed = Elapsed{
		now.Sub(t.boot), now.Sub(t.noQuorum), now.Sub(t.primary), now.Sub(t.busy),
		now.Sub(t.progress), now.Sub(t.piece),
	}
}

// Add adds the answer of another node. One that is stuck counts as switched off.
func (v *View) Add(s Seen) {
	if !s.Stuck {
		v.Seen = append(v.Seen, s)
	}
}

// idleAfter is longer than a node needs for one piece, also on a thin link.
const idleAfter = time.Minute

// Report writes what the node has learnt from this poll into the answer that it gives others.
func (v *View) Report(a *Answer) {
	a.Hears = make([]string, len(v.Seen))
	for i := range v.Seen {
		a.Hears[i] = v.Seen[i].Node
	}
	a.Idle = v.Self.Phase == Joining &&
		(v.Elapsed.NoPiece > idleAfter || v.Self.Fetched == 0 && v.Self.Refusal.Reason != "")
	a.Unopened.HasEnded = a.Unopened.Service != "" && !v.mayHaveOpened()
}

// isBusy reports whether a seat may wait soon. A successor that is ahead has its turn instead.
func (v *View) isBusy(s *Seen) bool {
	return s.Phase != Waiting && !s.Retired && v.isSeat(s.Address) && !v.isAhead(s)
}

// hasPrimary reports whether the node's service has a primary. A joining node knows that only from
// others.
func (v *View) hasPrimary() bool {
	if v.Self.Phase != Joining {
		return v.Self.HasPrimary || v.Self.Stuck
	}
	return v.find(func(s *Seen) bool { return v.provesOwnService(s) && s.HasPrimary }) != nil
}

func (v *View) isInOwnService(s *Seen) bool { return s.isRunning() && s.Service == v.Self.Service }

func (v *View) provesOwnService(s *Seen) bool { return s.Verified && v.isInOwnService(s) }

// findProven is find among the verified answers. Only those may keep a node waiting without end.
func (v *View) findProven(fits func(*Seen) bool) *Seen {
	return v.find(func(s *Seen) bool { return s.Verified && fits(s) })
}

// find returns the first answer that fits, nil if there is none.
func (v *View) find(fits func(*Seen) bool) *Seen {
	for i := range v.Seen {
		if fits(&v.Seen[i]) {
			return &v.Seen[i]
		}
	}
	return nil
}

// answerAt returns the answer from an address, nil if it was silent.
func (v *View) answerAt(address string) *Seen {
	return v.find(func(s *Seen) bool { return s.Address == address })
}

// missingSeats returns the other seats whose answers do not fit. A node counts once, however many
// addresses lead to it.
func (v *View) missingSeats(fits func(*Seen) bool) (missing []Seat) {
	counted := []string{v.Self.Node}
	for _, seat := range v.Self.Seats {
		switch s := v.answerAt(seat.Address); {
		case seat.Address == v.Self.Address:
		case s != nil && fits(s) && !slices.Contains(counted, s.Node):
			counted = append(counted, s.Node)
		default:
			missing = append(missing, seat)
		}
	}
	return missing
}

// isQuorum reports whether this node and those that fit have a quorum of seats.
func (v *View) isQuorum(fits func(*Seen) bool) bool {
	all, missing := v.Self.Seats, v.missingSeats(fits)
	return tables.SeatCount{
		Seats: uint64(len(all)), Taken: uint64(len(all) - len(missing)),
		Voting:      uint64(countVoting(all)),
		TakenVoting: uint64(countVoting(all) - countVoting(missing)),
	}.HasQuorum()
}

func countVoting(seats []Seat) (n int) {
	for _, s := range seats {
		if s.Voting {
			n++
		}
	}
	return n
}

// wouldJoin reports whether a node waits, and would join a successor of this node's position.
func (v *View) wouldJoin(s *Seen) bool {
	own := v.Self.Position
	return s.Phase == Waiting && s.Floor.isComparable(own) && !s.Floor.After(own) &&
		!v.hasOtherClock(s) && !s.hasBallot()
}

// canGatherQuorum reports whether a quorum would join this node, and one of them reaches it. The
// others may learn its address from that one. A successor that no seat can join would only show
// followers entries that the next one may lack.
func (v *View) canGatherQuorum() bool {
	canJoin := func(s *Seen) bool { return v.wouldJoin(s) && s.hears(v.Self.Node) }
	return v.isQuorum(v.wouldJoin) && (len(v.Self.Seats) == 1 || v.find(canJoin) != nil)
}
