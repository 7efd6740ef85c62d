package tables

// These tables are Concordat's own (docs/spec/authorities.md).
const (
	// OrgAuthoritiesTable has, by an organisation's name, the certificates of its authority in PEM.
	OrgAuthoritiesTable = "public:ccf.gov.organisations.authorities"
	// RevokedCertsTable has a key for each certificate that its issuer has revoked. The value is
	// the organisation's name. No row is ever removed.
	RevokedCertsTable = internal + "concordat.revoked_certs"
	// RevocationsTable has, by an organisation's name, its latest request that revoked any.
	RevocationsTable = internal + "concordat.revocations"
)

// Revocation is a row of RevocationsTable. With it an auditor repeats the node's decision.
type Revocation struct {
	// CheckedAt is the time at which the signer was valid, in seconds since 1970.
	CheckedAt int64 `json:"checked_at"`
	// Request has the revocation list and the chain of its signer, in PEM.
	Request string `json:"request"`
	// Total counts the organisation's revoked certificates since the last vote on its authority.
	Total int `json:"total"`
}

// The handles of these tables.
var (
	OrgAuthorities = Rows[string]{OrgAuthoritiesTable}
	RevokedCerts   = Bytes{RevokedCertsTable}
	Revocations    = Rows[Revocation]{RevocationsTable}
)
