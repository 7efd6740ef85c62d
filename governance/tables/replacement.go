package tables

import (
	"strings"

	"concordat/ledger/base/jsondoc"
)

// ReplacementRule is the row of NodesReplacement, as members voted it.
type ReplacementRule struct {
	// SilentSeconds is the time without any sign of life of the dead node.
	SilentSeconds uint64 `json:"silent_seconds"`
	// Uses is the number of replacements until members vote again.
	Uses uint64 `json:"uses"`
	// SettleSeconds is how long a new node must have lived before the next replacement.
	SettleSeconds uint64 `json:"settle_seconds"`
	// Operators are the ids of certificates of operators whose nodes the rule is for. There may be
	// none on the virtual platform only.
	Operators []string `json:"operators"`
	// Machines are the processors on which a new node may run. Nil means any.
	Machines []string `json:"machines,omitempty"`
	// CertificateDays is the validity of the new node's certificate.
	CertificateDays uint64 `json:"certificate_days"`
}

// Cause says why a seat was free without the silence that the rule demands.
type Cause string

// Causes. A use of the rule for a silent node has none.
const (
	CauseStopped Cause = "stopped" // the old node said that it had stopped
	CauseVacant  Cause = "vacant"  // the seat was a row of VacantSeatsTable
	// CauseReserved: the seat was a row of ReservedSeatsTable, and Replaces is its operator.
	CauseReserved Cause = "reserved"
)

// Replacement is the row of ReplacementTable: one use of the rule.
type Replacement struct {
	// UnsettledDeaths counts the nodes in a row that died in this seat before they had settled.
	UnsettledDeaths uint64 `json:"again,omitempty"`
	Cause           Cause  `json:"cause,omitempty"`
	Moved           bool   `json:"moved,omitempty"` // it ends a row of MovesTable
	NodeID          string `json:"node_id"`
	Replaces        string `json:"replaces"`
	// Rule is the seqno of the rule. It tells the uses of one vote from those of the next.
	Rule uint64 `json:"rule"`
	// SilentSeconds is how long the primary had not heard of the old node.
	SilentSeconds uint64 `json:"silent_seconds"`
	Used          uint64 `json:"used"` // uses of the rule, with this one
}

// Seat returns the host at which other nodes reach a node, and its operator. A node may take the
// seat of another one only if both are the same. The host is "" if the row has none.
func (n *NodeInfo) Seat() (host, operator string) {
	return publishedHost(n.NodeToNodeInterface), n.Operator
}

// publishedHost returns the host at which others reach an interface, "" if it has none.
func publishedHost(raw jsondoc.Opaque) string {
	var i Interface
	if jsondoc.Unmarshal(raw, &i) != nil {
		return ""
	}
	if i.PublishedAddress == "" {
		i.PublishedAddress = i.BindAddress
	}
	end := max(strings.LastIndexByte(i.PublishedAddress, ':'), 0)
	return strings.ToLower(i.PublishedAddress[:end])
}
