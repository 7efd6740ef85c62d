package tables

// These tables are Concordat's own (docs/spec/authorities.md).
const (
	// OrgAuthoritiesTable has, by an organisation's name, the certificates of its authority in PEM.
	OrgAuthoritiesTable = "public:ccf.gov.organisations.authorities"
	// OrgNamingTable says, by an organisation's name, what names those of its callers that have no
	// common name. A missing row means NamingBySubject. No row ever changes.
	OrgNamingTable = internal + "concordat.caller_naming"
	// RevokedCertsTable has a key for each certificate that its issuer has revoked or put on hold.
	// The value is the organisation's name. A row is removed only when a hold is released.
	RevokedCertsTable = internal + "concordat.revoked_certs"
	// HeldCertsTable has those keys of RevokedCertsTable that are on hold. The value is the scope
	// of the list that put them there.
	HeldCertsTable = internal + "concordat.held_certs"
	// LatestListsTable has, by scope, the numbers and dates of the latest revocation lists.
	LatestListsTable = internal + "concordat.latest_lists"
	// RevocationsTable has, by an organisation's name, its latest request that revoked any.
	RevocationsTable = internal + "concordat.revocations"
	// ListUpdatesTable has, by an organisation's name, its latest request that revoked none.
	ListUpdatesTable = internal + "concordat.list_updates"
)

// The values of OrgNamingTable.
const (
	NamingBySubject         = "subject"
	NamingByAlternativeName = "alternative_name"
)

// Revocation is a row of RevocationsTable or ListUpdatesTable. With it an auditor repeats the
// node's decision.
type Revocation struct {
	// CheckedAt is the time at which the signer was valid, in seconds since 1970.
	CheckedAt int64 `json:"checked_at"`
	// Request has the revocation list and the chain of its signer, in PEM.
	Request string `json:"request"`
	// Total counts since the last vote on the organisation's authority: its revoked certificates,
	// or in ListUpdatesTable its lists.
	Total int `json:"total"`
}

// LatestLists is a row of LatestListsTable. A kind of list that was never sent is nil.
type LatestLists struct {
	Complete *ListEdition `json:"complete,omitempty"`
	Delta    *ListEdition `json:"delta,omitempty"`
}

// ListEdition places a revocation list among those of its scope.
type ListEdition struct {
	// Number is the cRLNumber in decimal, "" if the list has none.
	Number string `json:"number,omitempty"`
	// ThisUpdate is in seconds since 1970.
	ThisUpdate int64 `json:"this_update"`
}

// The handles of these tables.
var (
	OrgAuthorities = Rows[string]{OrgAuthoritiesTable}
	OrgNaming      = Bytes{OrgNamingTable}
	RevokedCerts   = Bytes{RevokedCertsTable}
	HeldCerts      = Bytes{HeldCertsTable}
	ListEditions   = Rows[LatestLists]{LatestListsTable}
	Revocations    = Rows[Revocation]{RevocationsTable}
	ListUpdates    = Rows[Revocation]{ListUpdatesTable}
)
