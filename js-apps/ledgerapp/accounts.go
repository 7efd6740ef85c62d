package ledgerapp

import (
	"cmp"
	"slices"
	"strings"

	"concordat/node/app"
)

// This file lets a role follow a user whose certificate members have renewed.

// The service's own tables, which have only users who have renewed.
var (
	accounts     = app.NewMap("public:ccf.gov.users.accounts", app.String, app.String)
	currentCerts = app.NewMap("public:ccf.gov.users.current", app.String, app.String)
)

// accountOf returns the id of a user's first certificate. Any bytes are a text, and a failed read
// fails the whole transaction, so these tables give no error to handle.
func accountOf(c *app.Ctx, id string) (account string, renewed bool) {
	account, renewed, _ = accounts.Get(c, certID(id))
	return cmp.Or(account, certID(id)), renewed
}

// certID undoes fingerprint.
func certID(id string) string { return strings.ToLower(strings.ReplaceAll(id, ":", "")) }

// roleKey returns the id under which a user's roles are: that of the first certificate.
func roleKey(c *app.Ctx, id string) string {
	if account, renewed := accountOf(c, id); renewed {
		return fingerprint(account)
	}
	return id
}

// currentCertID returns the id of the latest certificate of a user.
func currentCertID(c *app.Ctx, id string) string {
	account, _ := accountOf(c, id)
	current, _, _ := currentCerts.Get(c, account)
	return cmp.Or(current, account)
}

// isNamedAdministrator reports whether the settings name a user, by any of its certificates.
func isNamedAdministrator(c *app.Ctx, id string) bool {
	named := settingsOf(c).administrators
	if slices.Contains(named, id) {
		return true
	}
	if _, renewed := accountOf(c, id); !renewed {
		return false
	}
	key := roleKey(c, id)
	return slices.ContainsFunc(named, func(other string) bool { return roleKey(c, other) == key })
}
