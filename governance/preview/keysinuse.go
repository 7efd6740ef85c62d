// keysinuse.go warns where a member names a key that has another right. The key is revoked when the
// member leaves or rotates, and that right ends with it. Certificates are public, so not even a
// self-signed one shows that the member has its key: only voters can tell whose it is.

package preview

import (
	"slices"
	"strings"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// Codes of the warnings about such keys. A card is signed with the member's key, which may well
// have an account too. Nothing vouches for the operator's.
const (
	OperatorKeyInUse = "OperatorKeyInUse"
	MemberKeyInUse   = "MemberKeyInUse"
)

// namedKey is one of the keys of a member.
type namedKey struct {
	member, role string
	digests      []string
	// unclearText is set if the constitution may find further keys in it.
	unclearText string
}

func (k namedKey) code() string {
	if k.role == "operator" {
		return OperatorKeyInUse
	}
	return MemberKeyInUse
}

// readNamedKeys reads what kindsOf in former.js reads.
func readNamedKeys(row func(table, key string) ([]byte, bool), member string) []namedKey {
	ofCert := func(role, text string) namedKey {
		key := namedKey{member: member, role: role, digests: organisation.KeyDigests(text)}
		if blocks := strings.Count(text, "-----BEGIN"); blocks > 1 || len(key.digests) < 2*blocks {
			key.unclearText = text
		}
		return key
	}
	cert, _ := row(tables.MembersCerts, member)
	recovery, _ := row(tables.MembersEncryption, member)
	info, _ := row(tables.Members.Name, member)
	fields, _ := jsondoc.Parse(info) // what is no JSON has no fields
	data, operator := fields.Get("member_data"), namedKey{member: member, role: "operator"}
	if value, ok := data.Lookup(organisation.OperatorCertField); ok {
		text, isText := value.Str()
		if !isText {
			text = string(value.Append(nil))
		}
		operator = ofCert("operator", text)
	}
	if id, _ := data.Get(organisation.OperatorField).Str(); id != "" {
		operator.digests = append(operator.digests, id)
	}
	return []namedKey{
		ofCert("member", string(cert)), operator,
		{member: member, role: "recovery", digests: organisation.KeyDigests(string(recovery))},
	}
}

// checkKeysInUse compares new keys with all rights, and new rights with the keys that are not
// proven to be the member's.
func (r *dryRun) checkKeysInUse(after *stateSummary) {
	c := compareWithWrites(r.Tx)
	newRights := listWrittenRights(r.Tx, c)
	var newKeys, unproven []namedKey
	for _, id := range sortedKeys(after.members) {
		before := readNamedKeys(c.rowBefore, id)
		for i, key := range readNamedKeys(c.rowAfter, id) {
			wasNamed := slices.Equal(key.digests, before[i].digests) &&
				key.unclearText == before[i].unclearText
			switch {
			case !wasNamed && key.unclearText != "":
				r.warn(key.code(), "The %s certificate of %s is not exactly one certificate. Any key in it would be revoked with that member, also if it is somebody else's.",
					key.role, r.formatMember(id))
				fallthrough
			case !wasNamed:
				newKeys = append(newKeys, key)
			case key.role != "member" || !slices.Contains(after.active, id):
				unproven = append(unproven, key)
			}
		}
	}
	if len(newKeys) > 0 {
		r.warnOfKeysInUse(newKeys, listRights(r.Tx))
	}
	r.warnOfKeysInUse(unproven, newRights)
}

func listWrittenRights(tx *kv.Tx, c *stateComparison) (list []right) {
	for _, table := range rightTables {
		for _, key := range c.writtenKeys(table) {
			list = append(list, readRights(tx, table, key)...)
		}
	}
	return list
}

// warnOfKeysInUse leaves out the keys that are revoked already: see RevokedKeyReturns.
func (r *dryRun) warnOfKeysInUse(named []namedKey, rights []right) {
	byDigest := map[string][]string{}
	for _, one := range rights {
		for _, digest := range organisation.KeyDigests(one.certPEM) {
			byDigest[digest] = append(byDigest[digest], one.name)
		}
	}
	for _, f := range r.before.former {
		for digest, role := range f.Revoked {
			if role != "recovery" {
				delete(byDigest, digest)
			}
		}
	}
	for _, key := range named {
		var names []string
		for _, digest := range key.digests {
			names = append(names, byDigest[digest]...)
		}
		if slices.Sort(names); len(names) > 0 {
			r.warn(key.code(), "The %s key of %s is also that of %s. It is revoked when that member leaves or rotates its keys, so make sure that it is not somebody else's.",
				key.role, r.formatMember(key.member), formatList(slices.Compact(names)))
		}
	}
}
