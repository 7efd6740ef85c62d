package preview

import (
	"concordat/governance/organisation"
	"concordat/governance/tables"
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
