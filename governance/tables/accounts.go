package tables

import "concordat/ledger/kv"

// Tables of the users who have renewed a certificate. An account is the id of a user's first
// certificate. Rows are text, and outlast the user, so no certificate changes its account.
const (
	UsersAccounts = "public:ccf.gov.users.accounts" // by the id of each certificate: its account
	UsersCurrent  = "public:ccf.gov.users.current"  // by account: the id of its latest certificate
)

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
