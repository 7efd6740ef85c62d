// Package wellness has the rule by which a node is well: none of its parts has work that has been
// unfinished for longer than a timeout. Heartbeats prove nothing, because they pass through nothing
// that requests need.
//
// The package is pure. It has no clock, and its callers pass the time.
package wellness

import "time"

// Part is a part of a node that can stall. Nodes exchange its number.
type Part uint8

// The parts. A stall of one may cause stalls of later ones, so Judge names the first.
const (
	// Processor is the work of ticks, which a starved process does not keep up with.
	Processor Part = 1 + iota
	// Disk is the disk of the ledger.
	Disk
	// Flush moves the state to its folder.
	Flush
	// Signing makes signature transactions.
	Signing
	// Applying takes entries from the primary, verifies their signatures, and announces commits.
	Applying
	// Link carries bytes to and from the other nodes.
	Link
	// Replication brings committed entries to a backup. Only the primary knows its age.
	Replication
	// Log is the program's log. A node whose log is not read drops lines, and works on.
	Log

	partCount
)

var partNames = [partCount]string{
	"", "processor", "disk", "flush", "signing", "applying", "link", "replication", "log",
}

// String returns the name that responses, series and messages use.
func (p Part) String() string {
	if p >= partCount {
		return "unknown" // of a newer release
	}
	return partNames[p]
}

// Ages has the age of each part's oldest unfinished work, zero for a part that has none.
type Ages [partCount]time.Duration

// Stall is a part whose work is overdue. The zero value means that there is none.
type Stall struct {
	Part Part
	Age  time.Duration
}

// IsZero reports whether nothing is overdue.
func (s Stall) IsZero() bool { return s.Part == 0 }

// Disables reports whether the stall keeps the node from its work. Such a node is not ready, does
// not count for a quorum, and does not lead.
func (s Stall) Disables() bool { return s.Part != 0 && s.Part != Log }

// IsLocal reports whether the stall disables the node, and no other node can have caused it.
func (s Stall) IsLocal() bool { return s.Disables() && s.Part != Link && s.Part != Replication }

// Or returns the stall that matters more, and s if they matter equally.
func (s Stall) Or(other Stall) Stall {
	if s.IsZero() || !s.Disables() && other.Disables() {
		return other
	}
	return s
}

// Judge returns the first part whose work is older than the timeout.
func Judge(ages Ages, timeout time.Duration) Stall {
	for part := Processor; part < partCount; part++ {
		if ages[part] > timeout {
			return Stall{Part: part, Age: ages[part]}
		}
	}
	return Stall{}
}

// Report is what is known of one node.
type Report struct {
	Stall Stall
	// Standby means that the node's operator keeps it from leading.
	Standby bool
	// Probation means that the node has stalled lately, is half way to a stall, or has not told of
	// itself lately. No leader hands over to it unless it must.
	Probation bool
	// Isolated means that the node hears too few voters that can store, to win or to commit.
	Isolated bool
	// Objection is the graver of what the node has counted against itself, and what the reader has
	// counted. So no voter takes another one for better than that one takes itself.
	Objection Objection
	// Verdict is not sent: each node counts the objections itself.
	Verdict
}
