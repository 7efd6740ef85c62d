package tables

// Tables with which the certificate authority certifies a recovered service. Both are Concordat's
// own.
const (
	// AuthorityKeyTable has the authority's private key, as PEM. It is private, and its name keeps
	// applications and constitutions out. Tools that decrypt entries leave it out.
	AuthorityKeyTable = "ccf.internal.concordat.authority_key"
	// EndorsedOpeningTable has the id of the key of the newest recovered service whose opening
	// members or their followers began. Only a service with an authority writes it.
	EndorsedOpeningTable = internal + "concordat.endorsed_opening"
)

// FormerAuthorityKey is the row of AuthorityKeyTable for AuthorityCerts.Former. The present
// authority has the row Z8.
const FormerAuthorityKey = "former"

// EndorsedOpening is the handle of EndorsedOpeningTable.
var EndorsedOpening = Cell[string]{EndorsedOpeningTable}
