package sourceplan

import "concordat/ledger"

const (
	// The least distance between two waypoints is the limit of unsigned bytes divided by
	// waypointDivisor, or by recoveryDivisor within a recovery. A recovery should be one batch, so
	// that consumers get all of it or nothing.
	waypointDivisor, recoveryDivisor = 128, 4
	// maxWaypoints bounds a route. The next lookahead finds the waypoints after them.
	maxWaypoints = 1 << 16
)

// SignedRoot names a signature and the root that it signs. The follower's saved state has one as
// JSON, under the names of these fields.
type SignedRoot struct {
	ID   ledger.TxID
	Root ledger.Digest
}

// Waypoint is a signature on a route.
type Waypoint struct {
	SignedRoot
	Trusted bool // its service is followed from there on
}

// Batch is what a lookahead found in some audited entries that end with a signature.
type Batch struct {
	End   SignedRoot
	Bytes int // the memory that the entries before End take
	// Trusted says that there is a reason to trust End, and so everything before it.
	Trusted bool
	// InRecovery says that the lookahead is checking the votes of a recovery.
	InRecovery bool
}

// Route is the plan of a lookahead for storing entries that no trusted service signed. It is
// unproven while Extend adds batches, and proven from the first trusted one on. The follower then
// reads the entries again, and calls Advance at each waypoint until none is left.
//
// Invariants: only the end of a proven route is trusted. The entries between two waypoints take at
// most half of the limit of unsigned bytes, unless they are one batch, so they fit into memory.
type Route struct {
	// Goal is the end of this route once it is proven. Before that it is the end of an earlier
	// route that the follower has not reached, or nil.
	Goal *SignedRoot

	end           SignedRoot // of the last batch; before the first one only its seqno is set
	proven        bool
	waypoints     []Waypoint
	unmarkedBytes int // since the last waypoint
}

// NewRoute returns an unproven route that begins at the head. goal may be nil.
func NewRoute(head ledger.Seqno, goal *SignedRoot) *Route {
	r := &Route{Goal: goal}
	r.end.ID.Seqno = head
	return r
}

// IsProven reports whether the route leads to a trusted signature.
func (r *Route) IsProven() bool { return r.proven }

// Extend adds the next batch to an unproven route. maxUnsigned is the limit of unsigned bytes.
func (r *Route) Extend(b Batch, maxUnsigned int) {
	if r.unmarkedBytes > 0 && r.unmarkedBytes+b.Bytes > maxUnsigned/2 {
		r.addWaypoint(false) // together they might not fit into memory
	}
	r.end, r.proven = b.End, b.Trusted
	r.unmarkedBytes += b.Bytes
	divisor := waypointDivisor
	if b.InRecovery {
		divisor = recoveryDivisor
	}
	if r.proven || r.unmarkedBytes >= maxUnsigned/divisor {
		r.addWaypoint(r.proven)
	}
	if r.proven {
		r.Goal = &b.End
	}
}

func (r *Route) addWaypoint(trusted bool) {
	if len(r.waypoints) < maxWaypoints {
		r.waypoints = append(r.waypoints, Waypoint{r.end, trusted})
	}
	r.unmarkedBytes = 0
}

// BatchEnd returns the seqno from which on the first signature must end the next batch, 0 if any
// signature will do.
func (r *Route) BatchEnd() ledger.Seqno {
	switch {
	case r.proven && len(r.waypoints) > 0:
		return r.waypoints[0].ID.Seqno
	case !r.proven && r.Goal != nil && r.Goal.ID.Seqno > r.end.ID.Seqno:
		return r.end.ID.Seqno + 1 // each signature, so that the goal is not passed
	}
	return 0
}

// NextWaypoint returns the next waypoint, nil if there is none.
func (r *Route) NextWaypoint() *Waypoint {
	if len(r.waypoints) == 0 {
		return nil
	}
	return &r.waypoints[0]
}

// Advance drops the next waypoint of a proven route, after the entries up to it were stored.
func (r *Route) Advance() { r.waypoints = r.waypoints[1:] }
