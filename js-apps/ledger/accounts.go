package ledger

import (
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/node/app"
)

// This file lets a role follow a user whose certificate members have renewed.

// certID undoes fingerprint.
func certID(id string) string { return strings.ToLower(strings.ReplaceAll(id, ":", "")) }

// roleKey returns the id under which a user's roles are: that of the first certificate.
func roleKey(c *app.Ctx, id string) string {
	if isObjectID(id) {
		return id
	}
	return fingerprint(tables.AccountOf(c.Frontend().Tx(), certID(id)))
}

// currentCertID returns the id of the latest certificate of a user.
func currentCertID(c *app.Ctx, id string) string {
	return tables.CurrentUserID(c.Frontend().Tx(), certID(id))
}

// isNamedAdministrator reports whether the settings name a user, by any of its certificates.
func isNamedAdministrator(c *app.Ctx, id string) bool {
	named := settingsOf(c).administrators
	if slices.Contains(named, id) {
		return true
	}
	if isObjectID(id) || !tables.HasRenewed(c.Frontend().Tx(), certID(id)) {
		return false
	}
	key := roleKey(c, id)
	return slices.ContainsFunc(named, func(other string) bool { return roleKey(c, other) == key })
}
