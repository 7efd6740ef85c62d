// Package nodeapi has the responses in which a node tells how it and its service are doing. The
// node encodes these types, and the tools decode them. A member that an older node or CCF does not
// send is zero. The package is pure.
package nodeapi

import (
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
)

// NetworkPath is the route of Network.
const NetworkPath = "/node/network"

// Network is the service as one node sees it. The members after Status are beyond CCF.
type Network struct {
	Began      string               `json:"current_service_create_txid"`
	Primary    string               `json:"primary_id"`
	Recoveries uint64               `json:"recovery_count"`
	Cert       string               `json:"service_certificate"`
	Data       jsondoc.Opaque       `json:"service_data"`
	Status     tables.ServiceStatus `json:"service_status"`
	// LacksQuorum means that nothing can commit under that primary.
	LacksQuorum bool `json:"lacks_quorum,omitempty"`
	// Authority is present while the service has a certificate authority, and Endorsement once that
	// has certified the present key.
	Authority   string `json:"ca_certificate,omitempty"`
	Endorsement string `json:"ca_endorsement,omitempty"`
	// Announced is present while two authorities overlap. Authority then has both, and Endorsement
	// is by the former one.
	Announced *AnnouncedAuthority `json:"announced_authority,omitempty"`
	// Approval is present while members let their followers approve a recovery.
	Approval *ApprovalRule `json:"recovery_approval,omitempty"`
	// Replacements is present while members allow them.
	Replacements *Replacements `json:"replacements,omitempty"`
	// Renewal is present while members let the primary renew certificates.
	Renewal *Renewal `json:"certificate_renewal,omitempty"`
}

// HasWorkingPrimary reports whether the node knows a primary with a working quorum.
func (n *Network) HasWorkingPrimary() bool { return n.Primary != "" && !n.LacksQuorum }

// Endorsements returns those of the service, in an overlap one by each authority.
func (n *Network) Endorsements() string {
	if n.Announced != nil {
		return n.Endorsement + n.Announced.Endorsement
	}
	return n.Endorsement
}

// LastingAuthority returns the authority that an overlap leaves, or else the only one.
func (n *Network) LastingAuthority() string {
	if n.Announced != nil {
		return n.Announced.Cert
	}
	return n.Authority
}

// AnnouncedAuthority is the certificate authority that alone remains at a deadline.
type AnnouncedAuthority struct {
	Cert        string    `json:"ca_certificate"`
	Endorsement string    `json:"ca_endorsement,omitempty"`
	Until       time.Time `json:"until"`
}

// ApprovalRule tells what the rule for approvals needs to do without people.
type ApprovalRule struct {
	// NotSealing counts the trusted nodes that do not seal the ledger secret. If one of them has
	// the best ledger after a power cut, members hand in their shares.
	NotSealing int `json:"nodes_without_sealing"`
}

// Replacements tells how often nodes took the seats of dead ones by the rule in force.
type Replacements struct {
	Used   uint64              `json:"used"`
	Left   uint64              `json:"left"`
	Newest *tables.Replacement `json:"newest,omitempty"` // of any rule
}

// Renewal is the rule for certificates that expire, and the newest use of any such rule.
type Renewal struct {
	tables.RenewalRule
	Newest *tables.Renewal `json:"newest,omitempty"`
}
