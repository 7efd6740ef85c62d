package membership

import (
	"time"

	"concordat/consensus/core"
	"concordat/consensus/wellness"
	"concordat/ledger"
)

// Leadership is a node's part in elections, as in /node/consensus.
type Leadership string

// The parts.
const (
	NoLeadership     Leadership = "None"
	Leader           Leadership = "Leader"
	Follower         Leadership = "Follower"
	PreVoteCandidate Leadership = "PreVoteCandidate"
	Candidate        Leadership = "Candidate"
)

// ConsensusStatus is a node's knowledge of the group that replicates the ledger. Nodes are named by
// their ids.
type ConsensusStatus struct {
	View       ledger.View // of elections; it grows while there is no primary
	Leadership Leadership
	// Voters is the group in force. During a change, Outgoing is the group before it, whose
	// majority is needed as well.
	Voters, Outgoing []string
	// Since is that of the List.
	Since ledger.Seqno
	// Peers is how far others are: on a primary all that vote, and on every node those
	// that reported how far they are while their members do not trust them yet.
	Peers []PeerProgress
	// Health is the node's judgement of itself, of the other voters, and of commits.
	Health core.Health
}

// PeerProgress is how far another node is.
type PeerProgress struct {
	NodeID           string
	Seqno            ledger.Seqno    // the node has the ledger up to here
	Silent           time.Duration   // since it was last heard from
	Stopped          bool            // it said that it has stopped
	IneligibleReason string          // why it gets no seat, see Replacer
	Report           wellness.Report // of a voter: whether it keeps up
	Unreachable      bool            // that reason is a failed dial, see Reachability
}

// Peer finds what is known of a node.
func (s *ConsensusStatus) Peer(id string) (PeerProgress, bool) {
	for _, p := range s.Peers {
		if p.NodeID == id {
			return p, true
		}
	}
	return PeerProgress{}, false
}
