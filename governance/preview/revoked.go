package preview

import (
	"slices"
	"strings"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/governance/revoked"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// revoked.go lists the rights that end with a leaver's keys, and those that the leaver keeps.

// LeaverKeepsRight: a member goes, and a right of its organisation rests on a key that is not
// revoked.
const LeaverKeepsRight = "LeaverKeepsRight"

// right is what the holder of a certificate may do, as the object of a sentence.
type right struct{ name, certPEM string }

// rightTables have all that a certificate can get beside a membership.
var rightTables = []string{
	tables.UsersCerts, tables.UsersOverlaps, tables.DisclosuresTable, tables.ReadersTable,
	tables.FollowerKeysTable, tables.OrgAuthoritiesTable,
}

func listRights(tx *kv.Tx) (list []right) {
	for _, table := range rightTables {
		for _, key := range (tables.Bytes{Name: table}).Keys(tx) {
			list = append(list, readRights(tx, table, key)...)
		}
	}
	return list
}

// readRights returns those of one row. A row that cannot be read gives none.
func readRights(tx *kv.Tx, table, key string) (list []right) {
	add := func(kind, name, certPEM string) {
		if certPEM != "" {
			list = append(list, right{kind + " " + name, certPEM})
		}
	}
	switch table {
	case tables.UsersCerts:
		text, _ := tables.UserCerts.PEM(tx, key)
		add("the account of user", action.NameWithID("", key), text)
	case tables.UsersOverlaps:
		o, _, _ := tables.UserOverlaps.Get(tx, key)
		add("the former certificate of user", action.NameWithID("", o.Successor), o.Cert)
	case tables.DisclosuresTable:
		grant, _, _ := tables.Disclosures.Get(tx, key)
		add("the disclosure", action.FormatName(key), grant.Reader)
	case tables.ReadersTable:
		r, _, _ := tables.Readers.Get(tx, key)
		add("the access of the reader", action.FormatName(key), r.Cert)
	case tables.FollowerKeysTable:
		if k, _, _ := tables.FollowerKeys.Get(tx, key); tables.MemberCerts.Has(tx, key) {
			add("the follower's key of member", action.NameWithID("", key), k.Cert)
		}
	case tables.OrgAuthoritiesTable:
		row, _ := tx.Map(table).Get([]byte(key))
		for _, cert := range authorityCerts(row) {
			add("a root of the authority of", action.FormatName(key), string(keys.CertPEM(cert.Raw)))
		}
	}
	return list
}

// checkRevokedRights runs for proposals that revoke keys, or that give a right which the
// constitution does not compare with the revoked ones.
func (r *dryRun) checkRevokedRights(after *stateSummary) {
	var leavers []*organisation.Former
	for i, f := range after.former {
		if r.before.former.ByMember(f.MemberID) == nil {
			leavers = append(leavers, &after.former[i])
		}
	}
	givesRight := slices.ContainsFunc(r.Tx.WriteSet(), func(m ledger.MapWrites) bool {
		return m.Name == tables.DisclosuresTable || m.Name == tables.Readers.Name ||
			m.Name == tables.OrgAuthoritiesTable
	})
	if len(after.former) == 0 || len(leavers) == 0 && !givesRight {
		return
	}
	list := revoked.Read(r.Tx)
	var kept []right
	for _, one := range listRights(r.Tx) {
		if list.Check(r.Tx, one.certPEM) == nil {
			kept = append(kept, one)
		} else {
			r.addEffect(organisationEffect, "Nodes would refuse %s, whose key is revoked.", one.name)
		}
	}
	for _, f := range leavers {
		r.reportLostRights(f)
		if f.Why != organisation.Rotated {
			r.checkKeptRights(f, kept)
		}
	}
}

// reportLostRights names what ends because it names the leaver by an id.
func (r *dryRun) reportLostRights(f *organisation.Former) {
	lose := func(what string) { r.addEffect(organisationEffect, "%s would lose %s.", f.Label(), what) }
	isLeavers := func(id string) bool { return f.Revoked[id] != "" }
	users, _ := r.Tx.WriteSet().Map(tables.UsersCerts)
	for _, id := range users.Removes {
		if isLeavers(string(id)) && tables.CurrentUserID(r.Tx, string(id)) == string(id) {
			lose("the account of user " + action.NameWithID("", string(id)))
		}
	}
	if follower, _, _ := tables.FollowerKeys.Get(r.Tx, f.MemberID); follower.Cert != "" {
		lose("its follower's key")
	}
	tables.Models.EachReadable(r.Tx, func(name string, m tables.Model) {
		for _, v := range m.Versions {
			ids := slices.Concat(v.Callers.Users, v.Callers.Members, v.Auditors, []string{v.Owner})
			if slices.ContainsFunc(ids, isLeavers) {
				lose("what the model " + action.FormatName(name) + " allows its present keys")
			}
		}
	})
}

// checkKeptRights warns of the rights that the ledger ties to a leaver: by an earlier certificate
// of the same account, by its follower's key, or by the name in a certificate.
func (r *dryRun) checkKeptRights(f *organisation.Former, kept []right) {
	follower, _, _ := tables.FollowerKeys.Get(r.Tx, f.MemberID)
	digests := organisation.KeyDigests(follower.Cert)
	for id := range f.Revoked {
		digests = append(digests, tables.CurrentUserID(r.Tx, id))
	}
	isLeavers := func(digest string) bool { return slices.Contains(digests, digest) }
	var names []string
	for _, one := range kept {
		if strings.EqualFold(commonName([]byte(one.certPEM)), f.Label()) ||
			slices.ContainsFunc(organisation.KeyDigests(one.certPEM), isLeavers) {
			names = append(names, one.name)
		}
	}
	if len(names) > 0 {
		r.warn(LeaverKeepsRight, "With keys that are not revoked, %s would keep %s. To end these, propose their removal too.",
			f.Label(), formatList(names))
	}
	r.addEffect(organisationEffect,
		"%s would keep any account, token or grant that it has under another name and key.", f.Label())
}
