package wellness

// Objection is the gravest objection that a quorum has against a voter as the leader.
type Objection uint8

// The objections, in rising order.
const (
	NoObjection Objection = iota
	// StrictLimit: a setting that binds the whole service does more harm at this voter.
	StrictLimit
	// Opposed: the operators keep it from leading.
	Opposed
	// Failing: it leads, and is late or commits nothing.
	Failing
)

// Rank is a voter's place in the one order that decides who leads. A lower rank is better.
type Rank uint8

// LastRank is that of a node which cannot lead, whatever else holds for it.
const LastRank = 2*Rank(Failing) + 2

// Rank orders voters by the objection against them, and then by standby.
func (r Report) Rank() Rank {
	switch {
	case r.Stall.Disables() || r.Isolated:
		return LastRank
	case r.Standby:
		return 2*Rank(r.Objection) + 1
	}
	return 2 * Rank(r.Objection)
}

// ShouldReplace reports whether a leader should hand over to this voter. Each such transfer lowers
// the leader's rank, so they come to an end.
func (r Report) ShouldReplace(leader Report) bool {
	return r.Rank() < leader.Rank() && !r.Probation
}
