package history

import (
	"slices"
	"time"

	"concordat/governance/orgcert"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
)

// checkRevocations compares the certificates that an entry revokes with the lists that their
// organisations have signed.
func (x *entryCheck) checkRevocations() {
	var signed, written []string
	for _, r := range x.changedRows(tables.RevocationsTable) {
		var row tables.Revocation
		if !x.decodeRow(tables.RevocationsTable, r.key, r.after, &row) {
			continue
		}
		v, err := orgcert.VerifyRevocation(x.tx, r.key, []byte(row.Request),
			time.Unix(row.CheckedAt, 0))
		if err != nil {
			x.addDiscrepancy("a revocation by organisation %.40s is recorded, but %v", r.key, err)
			continue
		}
		signed = append(signed, v.Keys...)
		x.addEffect("organisation %s revokes %s", r.key,
			escape.Plural(len(v.Keys), "certificate", "certificates"))
	}
	for _, r := range x.changedRows(tables.RevokedCertsTable) {
		written = append(written, r.key) // a removed key is never among the signed new ones
	}
	slices.Sort(signed)
	slices.Sort(written)
	if !slices.Equal(signed, written) {
		x.addDiscrepancy("the revoked certificates do not change as a signed list says")
	}
}
