// giveway.go has the one rule by which a successor ends before it opens. It gives way to a better
// seat: at once if it cannot open anyway, and otherwise when it has stalled for giveWayTimeout.

package boot

// reasonToGiveWay returns "" if the node's successor goes on.
func (v *View) reasonToGiveWay() string {
	if v.Self.Phase != Successor {
		return ""
	}
	if s := v.findProven(v.hasLaterService); s != nil {
		return s.Address + " has a later service than its successor continues"
	}
	if s := v.find(v.leavesNoQuorum); s != nil {
		return s.Address + " has an open service, a better ledger or a better successor"
	}
	if s := v.find(v.isBetterSeat); s != nil && v.mayGiveWay() &&
		v.Elapsed.Stalled >= giveWayTimeout {
		return s.Address + " has a better ledger or successor, and its own gains no seat or approval"
	}
	return ""
}

// isBetterSeat reports whether a node could lead in the place of the successor here, and should.
func (v *View) isBetterSeat(s *Seen) bool {
	own := &v.Self
	switch {
	case own.Phase != Successor || s.Service == own.Service:
		return false
	case v.hasLaterService(s): // by its own word
		return !v.isAbsent(s) && s.hears(own.Node)
	case s.Position.Service != own.Position.Service || v.isAbsent(s) || !s.hears(own.Node):
		return false
	case s.Position != own.Position:
		return s.Position.After(own.Position)
	}
	return !own.HasQuorum && s.isSuccessor() && outranks(&s.Answer, &own.Answer)
}

// leavesNoQuorum reports whether the successor here will gather no quorum, because of a node.
func (v *View) leavesNoQuorum(s *Seen) bool {
	own := &v.Self
	switch {
	case own.HasQuorum || s.Service == own.Service:
		return false
	case s.Verified && s.isServing():
		return s.Service == own.Position.Service
	case s.Verified && v.hasStandingSuccessor(s):
		return !own.Position.After(s.Position)
	}
	return v.isBetterSeat(s) && !own.isBeginning() && !v.isQuorumWithout(v.isBetterSeat)
}

// mayGiveWay reports whether another successor could open as well as this one. Without the rule for
// approvals, members may be voting.
func (v *View) mayGiveWay() bool {
	own := &v.Self
	return !own.HasQuorum || own.HasRule && !own.Irreplaceable
}

// isStalling reports whether the node's successor, or the one that it asks to join, keeps other
// seats from trying.
func (v *View) isStalling() bool {
	if v.Self.Phase == Joining {
		s := v.find(v.isInOwnService)
		return s != nil && !v.Self.Trusted && v.isDispensable(s)
	}
	return !v.Self.isBeginning() && v.find(v.isBetterSeat) != nil
}

// hasBetterLedger reports whether a node has entries that the successor here lacks.
func (v *View) hasBetterLedger(s *Seen) bool {
	own := &v.Self
	return own.Phase == Successor && s.Position.Service == own.Position.Service &&
		s.Position.After(own.Position)
}

// describeBetterLedger says what becomes of a successor that lacks entries of a node.
func (v *View) describeBetterLedger(s *Seen) string {
	fact := s.Address + " has a better ledger than its successor"
	switch {
	case v.hasOtherClock(s):
		return fact + ", but another clock: if the service does not open, set that clock"
	case !v.isBetterSeat(s):
		return fact + ", but cannot be joined: if the service does not open, check the network in both directions, and restart that node"
	case v.mayGiveWay():
		return fact + ": wait, since it gives way in " + giveWayTimeout.String() + " unless followers open it"
	case v.Self.HasRule:
		return fact + ", which too many followers have approved to open another: start the other followers, and if they refuse, restart the successor's nodes before members run `concordat recover approve`"
	}
	return fact + ": to keep those entries, restart the successor's nodes before members run `concordat recover approve`"
}
