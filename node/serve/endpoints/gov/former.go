package gov

import (
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
)

// listFormerMembers is Concordat's own. It leaves out those whom members have let in again.
func listFormerMembers(c *frontend.Context) error {
	return respondWithList(c, tables.FormerMembersTable,
		func(tx *kv.Tx, id string, _ []byte) (any, error) {
			f, _, err := tables.FormerMembers.Get(tx, id)
			if f.MemberID = id; err != nil || tables.MemberCerts.Has(tx, id) {
				return nil, nil // a row that cannot be read names nobody
			}
			return f, nil
		})
}

var formerMemberSchema = objectSchema(jsonObject{
	"member_id": id, "name?": text, "operator_id?": text, "cert": text, "why": text, "left": text,
	"proposal_id": text, "successor?": text, "revoked": mapOf(text), "allowed_by?": text,
})
