package preview

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"slices"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/keys"
)

// CallersStay: a member goes, and the certificate authority of its name stays.
const CallersStay = "CallersStay"

// checkLeaversCallers warns since an authority needs no membership, and so does not end with one.
func (c *stateComparison) checkLeaversCallers() {
	leaving := map[string]int{} // a successor under the same name makes up for a leaver
	for id := range c.changes[tables.MembersInfo] {
		old, now := decodeBoth[tables.MemberInfo](c, tables.MembersInfo, id)
		leaving[organisation.FromMember(id, old.MemberData).Name]++
		leaving[organisation.FromMember(id, now.MemberData).Name]--
	}
	for _, name := range sortedKeys(leaving) {
		if _, stays := c.rowAfter(tables.OrgAuthoritiesTable, name); stays && leaving[name] > 0 {
			c.warn(CallersStay, "The servers and staff of %s could still call the application: to end that, propose remove_organisation_authority too.", name)
		}
	}
}

// UsersCovered: voted users have certificates of an authority that members would register.
const UsersCovered = "UsersCovered"

// checkCoveredUsers warns since the account of such a user depends on the order of the policies.
func (r *dryRun) checkCoveredUsers() {
	written, _ := r.Tx.WriteSet().Map(tables.OrgAuthoritiesTable)
	for _, w := range written.Writes {
		before, _ := r.Tx.Map(tables.OrgAuthoritiesTable).Before(w.Key)
		old, now := authorityCerts(before), authorityCerts(w.Value)
		var users []string
		for _, id := range tables.UserCerts.Keys(r.Tx) {
			text, _ := tables.UserCerts.PEM(r.Tx, id)
			cert, err := keys.ParseCertPEM([]byte(text))
			issued := func(by *x509.Certificate) bool {
				return bytes.Equal(cert.RawIssuer, by.RawSubject)
			}
			if err == nil && slices.ContainsFunc(now, issued) && !slices.ContainsFunc(old, issued) {
				users = append(users, action.NameWithID(cert.Subject.CommonName, id))
			}
		}
		if len(users) > 0 {
			r.warn(UsersCovered, "The authority of %s is the issuer of these users: %s. At an endpoint that lists org_cert before user_cert they would get another account, without their rows and events.",
				action.FormatName(string(w.Key)), formatList(users))
		}
	}
}

// authorityCerts returns nothing for a row that is absent, or unreadable, which fails the vote.
func authorityCerts(row []byte) []*x509.Certificate {
	var text string
	_ = json.Unmarshal(row, &text)
	certs, _ := keys.ParseCertsPEM([]byte(text))
	return certs
}
