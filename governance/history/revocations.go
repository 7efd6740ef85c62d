package history

import (
	"maps"
	"reflect"
	"time"

	"concordat/governance/orgcert"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
)

// signedRows are the rows that revocation lists change, by key. An empty value is a removal.
type signedRows struct {
	revoked, held map[string]string
	latest        map[string]tables.LatestLists
}

// checkRevocations compares the certificates that an entry revokes or releases with the lists that
// their organisations have signed.
func (x *entryCheck) checkRevocations() {
	signed := signedRows{map[string]string{}, map[string]string{}, map[string]tables.LatestLists{}}
	for _, table := range []string{tables.RevocationsTable, tables.ListUpdatesTable} {
		for _, r := range x.changedRows(table) {
			x.verifyRevocation(table, r, signed)
		}
	}
	isSigned := maps.Equal(signed.revoked, x.changedValues(tables.RevokedCertsTable)) &&
		maps.Equal(signed.held, x.changedValues(tables.HeldCertsTable))
	for _, r := range x.changedRows(tables.LatestListsTable) {
		var row tables.LatestLists
		want, ok := signed.latest[r.key]
		isSigned = isSigned && ok && x.decodeRow(tables.LatestListsTable, r.key, r.after, &row) &&
			reflect.DeepEqual(row, want)
	}
	if !isSigned {
		x.addDiscrepancy("the revoked certificates do not change as a signed list says")
	}
}

// verifyRevocation repeats the decision on a recorded request, and adds its changes to signed.
func (x *entryCheck) verifyRevocation(table string, r rowChange, signed signedRows) {
	var row tables.Revocation
	if !x.decodeRow(table, r.key, r.after, &row) {
		return
	}
	verify := orgcert.VerifyRevocation
	if _, notesEdition := x.ws.Map(tables.LatestListsTable); !notesEdition {
		verify = orgcert.VerifyEarlierRevocation
	}
	v, err := verify(x.tx, r.key, []byte(row.Request), time.Unix(row.CheckedAt, 0))
	if err != nil {
		x.addDiscrepancy("a revocation by organisation %.40s is recorded, but %v", r.key, err)
		return
	}
	for _, key := range v.Keys {
		signed.revoked[key] = r.key
	}
	for _, key := range v.Released {
		signed.revoked[key] = ""
	}
	maps.Copy(signed.held, v.Holds)
	signed.latest[v.Scope] = v.Latest
	if len(v.Keys) > 0 {
		x.addEffect("organisation %s revokes %s", r.key,
			escape.Plural(len(v.Keys), "certificate", "certificates"))
	}
	if len(v.Released) > 0 {
		x.addEffect("organisation %s releases %s from a hold", r.key,
			escape.Plural(len(v.Released), "certificate", "certificates"))
	}
}

func (x *entryCheck) changedValues(table string) map[string]string {
	values := map[string]string{}
	for _, r := range x.changedRows(table) {
		values[r.key] = string(r.after)
	}
	return values
}

// checkCallerNaming demands that the naming of an organisation's callers, which decides their
// accounts, is written once: by a vote on its authority, and anew only for a new name.
func (x *entryCheck) checkCallerNaming() {
	for _, r := range x.changedRows(tables.OrgNamingTable) {
		_, hadAuthority := x.rowBefore(tables.OrgAuthoritiesTable, r.key)
		_, isVote := x.ws.Map(tables.OrgAuthoritiesTable)
		if r.before != nil || !isVote || !x.accepted ||
			hadAuthority && string(r.after) != tables.NamingBySubject {
			x.addDiscrepancy("the entry changes the accounts of the callers of organisation %.40s",
				r.key)
		}
	}
}
