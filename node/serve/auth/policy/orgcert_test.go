package policy

import (
	"crypto/x509"
	"testing"
	"time"

	"concordat/governance/orgcert"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
	"concordat/tests/fixture/pki"
)

func chainSession(client *pki.Identity, issuers ...*pki.Identity) *server.Session {
	s := session(&testIdentity{der: client.Cert.Raw})
	s.PeerIssuers = pki.Chain(issuers...)
	return s
}

func TestAnOpenSessionFollowsItsChain(t *testing.T) {
	const admitted = `"policy":"org_cert"`
	clock := now
	set := Set{Now: func() time.Time { return clock }}
	w := newWorld(t, map[string][]frontend.Policy{
		"/org": {set.OrgCert()}, "/voted": {set.UserCert(), set.MemberCert()},
	})
	root := pki.CA(t, "root", nil)
	issuer := pki.CA(t, "issuer", root, pki.Until(now.Add(time.Hour)))
	client := pki.Client(t, "pay", issuer,
		func(c *x509.Certificate) { c.NotBefore = now.Add(time.Minute) })
	open, other := chainSession(client, issuer), chainSession(pki.Client(t, "clerk", root))
	expect := func(s *server.Session, want ...string) {
		t.Helper()
		fixture.Contains(t, w.callIn(s, "/org", nil), want...)
		fixture.Contains(t, w.callIn(s.Sibling(), "/org", nil), want...)
	}
	expect(session(nil), "401", "No caller certificate")
	expect(other, "401", "no chain leads")
	memory.Write(w.state.store, func(tx *kv.Tx) {
		fixture.Check(t, tables.OrgAuthorities.Put(tx, "north", string(root.PEM)))
	})
	expect(other, admitted)
	fixture.Contains(t, w.callIn(other, "/voted", nil), "401")
	expect(session(w.user), "401")

	expect(open, "401", "is before")
	clock = now.Add(time.Hour)
	expect(open, admitted)
	expect(chainSession(client), "401", "no chain leads")
	clock = clock.Add(time.Second)
	expect(open, "401", "is after")

	clock = now.Add(time.Minute)
	expect(open, admitted)
	memory.Write(w.state.store, func(tx *kv.Tx) {
		fixture.Must(orgcert.Revoke(tx, "north", root.Revoke(t, issuer), now))(t)
	})
	expect(open, "401", "is revoked")
	expect(other, admitted)
	memory.Write(w.state.store, func(tx *kv.Tx) { tables.OrgAuthorities.Delete(tx, "north") })
	expect(other, "401", "no chain leads")
}
