package tables

const (
	// FollowerKeyRuleTable is Concordat's own. Its row is the rule by which a member's follower
	// checks in and approves recoveries with a key of its own.
	FollowerKeyRuleTable = "public:ccf.gov.members.follower_keys"
	// FollowerKeysTable is Concordat's own. It has the key that each member last named for its
	// follower. Package followerkey says which rows count.
	FollowerKeysTable = internal + "concordat.follower_keys"
)

// FollowerKeyRule is the row of FollowerKeyRuleTable. It has no settings.
type FollowerKeyRule struct{}

// FollowerKey is a row of FollowerKeysTable.
type FollowerKey struct {
	// Cert is PEM, or "" if the member has ended the key.
	Cert string `json:"cert"`
	// Message is the member's signed request, see witness.FollowerKey.
	Message []byte `json:"message"`
}

// The handles of the two tables.
var (
	AllowingFollowerKeys = Cell[FollowerKeyRule]{FollowerKeyRuleTable}
	FollowerKeys         = Rows[FollowerKey]{FollowerKeysTable}
)
