// absent.go decides which seats count as absent although they answer. One that cannot be joined
// must not be worse than one that is off. Absence only decides who tries: it lowers no quorum and
// no floor, and hides no service that has proven its descent.

package boot

import (
	"fmt"
	"time"

	"concordat/governance/certs"
)

// maxClockSkew is how far the clocks of two nodes may differ. Each then accepts the certificates
// that the other issues. A clock that has missed the change to summer time is well outside.
const maxClockSkew = certs.ClockAllowance / 2

// isAbsent reports whether this node neither joins another one, nor gives way to it.
func (v *View) isAbsent(s *Seen) bool { return v.hasOtherClock(s) || v.isPassedOver(s) }

// hasOtherClock does not ask which clock is right. A node that agrees with too few finds no quorum.
func (v *View) hasOtherClock(s *Seen) bool {
	return s.Time != 0 && v.clockLead(s).Abs() > maxClockSkew
}

// clockLead returns how far the clock here is ahead of another node's.
func (v *View) clockLead(s *Seen) time.Duration {
	return time.Unix(v.Self.Time, 0).Sub(time.Unix(s.Time, 0))
}

// isClockObstacle reports whether a node has another clock, and this one cannot do without it.
func (v *View) isClockObstacle(s *Seen) bool {
	return v.hasOtherClock(s) &&
		(s.Verified && v.isLiveService(s) || !v.isQuorumWithout(v.hasOtherClock))
}

func (v *View) describeClock(s *Seen) string {
	lead, direction := v.clockLead(s), "ahead of"
	if lead < 0 {
		direction = "behind"
	}
	return fmt.Sprintf("its clock is %s %s that of %s: set the wrong clock, and it goes on by itself", lead.Abs().Round(time.Minute), direction, s.Address)
}

// isPassedOver reports whether a node has a successor that this one failed to join, and can do
// without. If the other seats have begun none after two turns, it asks there again.
func (v *View) isPassedOver(s *Seen) bool {
	return s.Service != "" && s.Service == v.Self.Refusal.Service && v.isDispensable(s) &&
		(v.Self.Phase != Waiting || v.Elapsed.Boot < 2*v.turnTimeout())
}

// isDispensable reports whether a node has a successor without a quorum, and the other seats could
// make one.
func (v *View) isDispensable(s *Seen) bool {
	isPart := func(o *Seen) bool { return o.isSuccessor() && o.Service == s.Service }
	return s.isSuccessor() && !s.HasQuorum && v.isQuorumWithout(isPart)
}

// isQuorumWithout reports whether a quorum of seats answers, apart from some.
func (v *View) isQuorumWithout(isLeftOut func(*Seen) bool) bool {
	return v.isQuorum(func(s *Seen) bool { return !isLeftOut(s) && !v.hasOtherClock(s) })
}

// turnTimeout is how long a seat has to gather a quorum. It reads its ledger again for that, and so
// do the nodes that join it.
func (v *View) turnTimeout() time.Duration { return giveWayTimeout/2 + 2*v.Self.ReadTime }
