package tables

import "concordat/ledger/kv"

// Tables of the users who have renewed a certificate. An account is the id of a user's first
// certificate. Rows are text, and outlast the user, so no certificate changes its account.
const (
	UsersAccounts = "public:ccf.gov.users.accounts" // by the id of each certificate: its account
	UsersCurrent  = "public:ccf.gov.users.current"  // by account: the id of its latest certificate
)

// UsersOverlaps has, by account, the certificate that lasts beside a user's present one. A vote
// writes a row. The service removes it when the present certificate is first used.
const UsersOverlaps = "public:ccf.gov.users.overlaps"

// UserOverlaps is the handle of UsersOverlaps.
var UserOverlaps = Rows[UserOverlap]{UsersOverlaps}

// UserOverlap is a row of UsersOverlaps.
type UserOverlap struct {
	// ID and Cert are those of the former certificate.
	ID   string `json:"id"`
	Cert string `json:"cert"`
	// Successor is the id of the certificate that replaced it.
	Successor string   `json:"successor"`
	Until     Deadline `json:"until"`
}

// FindOverlap returns the row of a former certificate, whatever its date. There is none once the
// successor is no user, also under a constitution that leaves the row.
func FindOverlap(tx *kv.Tx, id string) (row UserOverlap, found bool) {
	row, found, err := UserOverlaps.Get(tx, AccountOf(tx, id))
	return row, found && err == nil && row.ID == id && UserCerts.Has(tx, row.Successor)
}

// AccountOf returns the account of a user's present or earlier certificate.
func AccountOf(tx *kv.Tx, id string) string { return mapUserID(tx, UsersAccounts, id) }

// CurrentUserID returns the id of the certificate that has replaced one, or else the same id.
func CurrentUserID(tx *kv.Tx, id string) string {
	return mapUserID(tx, UsersCurrent, AccountOf(tx, id))
}

// HasRenewed reports whether the user of a certificate has had another one.
func HasRenewed(tx *kv.Tx, id string) bool { return tx.Map(UsersAccounts).Has([]byte(id)) }

func mapUserID(tx *kv.Tx, table, id string) string {
	if other, ok := tx.Map(table).Get([]byte(id)); ok {
		return string(other)
	}
	return id
}
