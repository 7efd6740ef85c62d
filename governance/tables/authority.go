package tables

import "time"

// AuthorityOverlapTable is Concordat's own. Its row counts only in the entry that writes it, beside
// that of AuthorityRequestTable: the present authority then lasts beside the new one. It is no part
// of the request, whose settings tools carry over into the next proposal.
const AuthorityOverlapTable = "public:ccf.gov.service.authority_overlap"

// RequestedOverlap is the handle of AuthorityOverlapTable.
var RequestedOverlap = Cell[OverlapRequest]{AuthorityOverlapTable}

// OverlapRequest is the row of AuthorityOverlapTable.
type OverlapRequest struct {
	Until Deadline `json:"until"`
}

// AuthorityRequest is the row of AuthorityRequestTable, as members voted it.
type AuthorityRequest struct {
	ValidityDays uint64 `json:"validity_days"`
}

// AuthorityCerts is the row of AuthorityTable. All certificates are PEM.
type AuthorityCerts struct {
	// Cert is the authority's own, which clients keep as ca_cert.pem.
	Cert string `json:"cert"`
	// ServiceCert is the authority's certificate for the key of the newest service that it
	// certified. While a service is recovered, that is an earlier one.
	ServiceCert string `json:"service_cert"`
	// Former is the authority before, if members let it overlap. No entry marks its end: it stays
	// here until the row is next written.
	Former *FormerAuthority `json:"former,omitempty"`
	// IsSuccessorDue says that members have asked for a new authority, which the service makes once
	// those who left with that vote can no longer read its key.
	IsSuccessorDue bool `json:"successor_due,omitempty"`
}

// FormerAuthority is an authority that lasts beside its successor.
type FormerAuthority struct {
	// Cert and ServiceCert are as in AuthorityCerts.
	Cert        string `json:"cert"`
	ServiceCert string `json:"service_cert"`
	// Link is the successor's certificate for this authority's key.
	Link  string   `json:"link"`
	Until Deadline `json:"until"`
}

// LinkGrace is how long the link to a former authority outlasts the overlap. A node whose clock is
// behind still serves the link to clients of the new authority.
const LinkGrace = time.Hour

// Overlap returns the former authority while it lasts, and otherwise nil.
func (a *AuthorityCerts) Overlap(now time.Time) *FormerAuthority {
	if a.Former == nil || !now.Before(a.Former.Until.Time()) {
		return nil
	}
	return a.Former
}

// Trusted returns what belongs in ca_cert.pem: in an overlap both authorities, the former first.
func (a *AuthorityCerts) Trusted(now time.Time) string {
	if former := a.Overlap(now); former != nil {
		return former.Cert + a.Cert
	}
	return a.Cert
}

// Endorsements returns the certificates for the service by both authorities, for those who choose
// with keys.CertifiedService. The former one is first, since older readers take only that.
func (a *AuthorityCerts) Endorsements(now time.Time) string {
	if former := a.Overlap(now); former != nil {
		return former.ServiceCert + a.ServiceCert
	}
	return a.ServiceCert
}
