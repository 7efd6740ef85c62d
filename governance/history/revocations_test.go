package history_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/governance/orgcert"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestARevocationNeedsItsSignedList(t *testing.T) {
	root := pki.CA(t, "root", nil)
	client := pki.Client(t, "pay", root)
	revoked := func(t *testing.T) *successor {
		s := newOpenService(t, true)
		s.decideAction("set_organisation_authority", fmt.Sprintf(`{"name":"north","certs":%q}`, root.PEM))
		s.commit(func(tx *kv.Tx) error {
			return fixture.Err(orgcert.Revoke(tx, "north", root.Revoke(t, client), time.Now()))
		})
		return s
	}
	events := fixture.Must(revoked(t).history(nil))(t)
	fixture.SlicesEqual(t, discrepancies(events), nil)
	fixture.Contains(t, strings.Join(events[len(events)-1].Effects, " "), "north revokes 1 certificate")

	foreign := tables.Revocation{Request: string(pki.CA(t, "root", nil).Revoke(t, root))}
	for want, forge := range map[string]func(*kv.Tx){
		"do not change as":        func(tx *kv.Tx) { tx.Map(tables.RevokedCertsTable).Clear() },
		"as a signed list says":   func(tx *kv.Tx) { tables.RevokedCerts.Put(tx, "a/1", []byte("north")) },
		"no valid authority":      func(tx *kv.Tx) { _ = tables.Revocations.Put(tx, "north", foreign) },
		"certificates do not":     func(tx *kv.Tx) { tables.HeldCerts.Put(tx, "a/1", []byte("b")) },
		"revoked certificates do": func(tx *kv.Tx) { tx.Map(tables.LatestListsTable).Clear() },
		"changes the accounts":    func(tx *kv.Tx) { tx.Map(tables.OrgNamingTable).Clear() },
		"no proposal is accepted": func(tx *kv.Tx) { tables.OrgAuthorities.Delete(tx, "north") },
	} {
		t.Run(want, func(t *testing.T) {
			s := revoked(t)
			s.commit(func(tx *kv.Tx) error { forge(tx); return nil })
			saysOf(t, s.world, len(s.entries), want)
		})
	}
}
