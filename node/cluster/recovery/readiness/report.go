// Package readiness collects what a recovery without people depends on, beside the ledger: how each
// node would boot, and which followers have checked in. It only informs. No node decides anything
// by it, and node/tools/operate/health judges it.
//
// Goroutines: Monitor.AddNodes has one for each other node while it asks them.
package readiness

import (
	"concordat/governance/electorate"
	"concordat/ledger"
	"concordat/node/cluster/recovery/lineage"
)

// Report is the response of GET /gov/recovery/readiness.
type Report struct {
	// AuthorityAt is the entry that made the certificate authority, 0 without one.
	AuthorityAt ledger.Seqno `json:"authoritySeqno"`
	// Committed is how far this node knows the ledger to be committed. Electorate is no older.
	Committed  ledger.Seqno       `json:"committed"`
	Electorate electorate.History `json:"electorate"`
	// Followers has the last check-in of each member's follower, by the member's id.
	Followers map[string]Follower `json:"followers"`
	// Members has the name of each member, active or not, by its id.
	Members map[string]string `json:"members"`
	// Nodes are the trusted ones.
	Nodes []Node `json:"nodes,omitempty"`
	// ReplacementsLeft is how many more nodes the rule for dead nodes lets in.
	ReplacementsLeft uint64 `json:"replacementsLeft"`
	// Rule: members voted set_recovery_approval.
	Rule bool `json:"rule"`
}

// Follower is a check-in.
type Follower struct {
	AgeMillis int64 `json:"ageMs"`
	// Ready: it goes on running, and knows of nothing that keeps it from approving.
	Ready bool `json:"ready"`
	// Seqno is how far it remembers the ledger, at least.
	Seqno ledger.Seqno `json:"seqno"`
}

// Node is what a node says about its next boot. Only ID is set for one that did not tell.
type Node struct {
	// ClockAhead compares its clock with that of the node which responds, in seconds.
	ClockAhead int64  `json:"clockAhead,omitempty"`
	Command    string `json:"command,omitempty"` // its command.type
	ID         string `json:"nodeId"`
	// Sealed: its machine has just opened the newest ledger secret.
	Sealed   bool              `json:"sealed,omitempty"`
	SetAside []lineage.Dropped `json:"setAside,omitempty"`
	// Unlisted: its code or machine may no longer join.
	Unlisted bool `json:"unlisted,omitempty"`
	// Unsynced: it acknowledges entries before they are on its disk.
	Unsynced bool `json:"unsynced,omitempty"`
}

// PeerReport is what one node tells another.
type PeerReport struct {
	Node      Node                `json:"node"`
	Followers map[string]Follower `json:"followers"`
	Time      int64               `json:"time"` // seconds since the epoch
}
