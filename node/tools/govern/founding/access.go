// access.go finds in a ledger the rights of outsiders, and who proposed each.

package founding

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
)

// AccessKind is a way in which somebody who is no member reaches a service.
type AccessKind struct {
	Noun  string
	table string
	// Removal is the action that ends it, and Argument that action's name for Access.Key.
	Removal, Argument string
}

// The kinds of access.
var (
	ReaderAccess = &AccessKind{"reader", tables.ReadersTable, "remove_reader", "name"}
	GrantAccess  = &AccessKind{"grant", tables.DisclosuresTable, "remove_disclosure", "name"}
	UserAccess   = &AccessKind{"user", tables.UsersCerts, "remove_user", "user_id"}
	IssuerAccess = &AccessKind{"token issuer", tables.JWTIssuersTable, "remove_jwt_issuer", "issuer"}
	// AuthorityAccess issues the certificates of an organisation's callers.
	AuthorityAccess = &AccessKind{
		"callers' authority", tables.OrgAuthoritiesTable, "remove_organisation_authority", "name",
	}

	accessKinds = []*AccessKind{
		ReaderAccess, GrantAccess, UserAccess, IssuerAccess, AuthorityAccess,
	}
)

// Access is one row of such a kind.
type Access struct {
	Kind *AccessKind
	Key  string
	// Cert is the PEM certificate of a reader, a grant or a user, and else "".
	Cert string
	// ProposerID is the member whose proposal last wrote the row, and Proposer the name of its
	// organisation then. The name outlasts new keys.
	ProposerID, Proposer string
}

// accessSearch has the rows so far, and the members' names by their ids.
type accessSearch struct {
	rows  map[*AccessKind]map[string]Access
	names map[string]string
}

// FindAccess returns all access that a ledger has at its end, by kind and key. It verifies nothing.
func FindAccess(ctx context.Context, from source) (list []Access, err error) {
	s := accessSearch{map[*AccessKind]map[string]Access{}, map[string]string{}}
	for _, kind := range accessKinds {
		s.rows[kind] = map[string]Access{}
	}
	_, err = findEntry(ctx, from, func(e *ledger.Entry) (bool, error) {
		s.apply(e.Public.Writes)
		return false, ctx.Err()
	})
	for _, kind := range accessKinds {
		for _, key := range slices.Sorted(maps.Keys(s.rows[kind])) {
			list = append(list, s.rows[kind][key])
		}
	}
	return list, err
}

func (s accessSearch) apply(ws ledger.WriteSet) {
	for id, row := range rawRows(ws, tables.MembersInfo) {
		var info tables.MemberInfo
		if jsondoc.Unmarshal(row, &info) == nil {
			s.names[id] = organisation.FromMember(id, info.MemberData).Name
		}
	}
	proposer := ""
	infos, _ := decodeRows[tables.ProposalInfo](ws, tables.ProposalsInfoTable) // else nobody's
	for _, info := range infos {
		if info.State == tables.Accepted {
			proposer = info.ProposerID
		}
	}
	for _, kind := range accessKinds {
		changes, _ := ws.Map(kind.table)
		for _, key := range changes.Removes {
			delete(s.rows[kind], string(key))
		}
		for _, w := range changes.Writes {
			key := string(w.Key)
			cert := readAccessCert(w.Value)
			s.rows[kind][key] = Access{kind, key, cert, proposer, s.names[proposer]}
		}
	}
}

// readAccessCert reads the row of a reader or a grant, which is JSON, or that of a user.
func readAccessCert(row []byte) string {
	var fields struct{ Cert, Reader string }
	if json.Unmarshal(row, &fields) == nil {
		row = []byte(fields.Cert + fields.Reader)
	}
	return string(firstCert(string(row)))
}
