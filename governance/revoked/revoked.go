// Package revoked is the one list of the keys that have left with a member. Nodes ask it wherever a
// key gets access, whatever other tables say (docs/spec/organisations.md). The package is pure.
package revoked

import (
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// List has the former members of one state. It is safe for concurrent use.
type List struct {
	byDigest map[string][]*organisation.Former
	digests  keys.Memo[[]string] // of the certificates that were checked
}

// Read returns the list of a state. It leaves out recovery keys: they give no access, and a member
// may have named anybody's key as one. A card that repeats its operator there gains nothing by it.
func Read(tx *kv.Tx) *List {
	l := &List{byDigest: map[string][]*organisation.Former{}}
	tables.FormerMembers.EachReadable(tx, func(id string, f organisation.Former) {
		f.MemberID = id
		for digest, kind := range f.Revoked {
			if kind != "recovery" || digest == f.OperatorID {
				l.byDigest[digest] = append(l.byDigest[digest], &f)
			}
		}
	})
	return l
}

// Check returns an error if a certificate in PEM has a revoked key, in whichever certificate that
// was revoked. tx must have the former members of the list.
func (l *List) Check(tx *kv.Tx, certPEM string) error {
	if len(l.byDigest) == 0 {
		return nil
	}
	digests, known := l.digests.Get([]byte(certPEM))
	if !known {
		digests = organisation.KeyDigests(certPEM)
		l.digests.Put([]byte(certPEM), digests)
	}
	for _, digest := range digests {
		for _, f := range l.byDigest[digest] {
			if !isOfMember(tx, digests) && !isAllowedAgain(tx, f, digests[0]) {
				return fmt.Errorf("it was revoked with the member %s, so use a new key", f.Describe())
			}
		}
	}
	return nil
}

// isOfMember reports whether a present member has a key, as its own or as its operator's.
func isOfMember(tx *kv.Tx, digests []string) (found bool) {
	if tables.MemberCerts.Has(tx, digests[0]) {
		return true
	}
	tables.Members.EachReadable(tx, func(id string, m tables.MemberInfo) {
		own, _ := tables.MemberCerts.PEM(tx, id)
		o := organisation.FromMember(id, m.MemberData)
		for _, digest := range append(organisation.KeyDigests(own, o.OperatorCert), o.OperatorID) {
			found = found || slices.Contains(digests, digest)
		}
	})
	return found
}

// isAllowedAgain reports whether members have overridden a revocation, and a certificate is a
// user's or an operator's. An account or an overlap from before the last override stays ended.
func isAllowedAgain(tx *kv.Tx, f *organisation.Former, certID string) bool {
	if f.AllowedBy == "" {
		return false
	}
	allowedAt := writtenAt(tx, tables.FormerMembersTable, f.MemberID)
	_, overlaps := tables.FindOverlap(tx, certID)
	return tables.NamesOperator(tx, certID) ||
		tables.UserCerts.Has(tx, certID) && writtenAt(tx, tables.UsersCerts, certID) >= allowedAt ||
		overlaps && writtenAt(tx, tables.UsersOverlaps, tables.AccountOf(tx, certID)) > allowedAt
}

// writtenAt returns the seqno of a row that exists. One that tx itself has added is the newest.
func writtenAt(tx *kv.Tx, table, key string) ledger.Seqno {
	if seqno, ok := tx.Map(table).Version([]byte(key)); ok {
		return seqno
	}
	return math.MaxUint64
}

// Cache keeps the list until the former members change. The zero value is ready, and any goroutine
// may use it.
type Cache struct{ last atomic.Pointer[cachedList] }

type cachedList struct {
	*List
	// version has the view, since an election can put another write at the same seqno.
	version ledger.TxID
}

// Check is List.Check for the state of tx. It also fails if that cannot be read.
func (c *Cache) Check(tx *kv.Tx, certPEM string) error {
	changed, known := tx.Map(tables.FormerMembersTable).Modified()
	version, l := ledger.TxID{View: tx.SnapshotID().View, Seqno: changed}, c.last.Load()
	if l == nil || !known || l.version != version {
		l = &cachedList{Read(tx), version}
		if err := tx.Err(); err != nil {
			return err
		}
		if known {
			c.last.Store(l)
		}
	}
	return l.Check(tx, certPEM)
}
