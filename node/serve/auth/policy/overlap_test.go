package policy

import (
	"crypto/elliptic"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

func TestAFormerCertificateLasts(t *testing.T) {
	at, until := now, now.Add(time.Hour)
	var used []string
	s := Set{
		Now:             func() time.Time { return at },
		OnSuccessorUsed: func(id string) { used = append(used, id) },
	}
	w := newWorld(t, map[string][]frontend.Policy{"/tls": {s.UserCert()}, "/cose": {s.UserCOSE()}})
	former, account := w.none, w.none.id()
	row := tables.UserOverlap{
		ID: account, Cert: string(former.pem()), Successor: w.user.id(),
		Until: tables.Deadline(until.Format(time.RFC3339)),
	}
	writeRow := func() {
		memory.Write(w.state.store, func(tx *kv.Tx) {
			tx.Map(tables.UsersAccounts).Put([]byte(w.user.id()), []byte(account))
			fixture.Check(t, tables.UserOverlaps.Put(tx, account, row))
		})
	}
	send := func(message []byte) string {
		return w.call("/cose", nil, message, "content-type", "application/cose")
	}
	connection, message := session(former), envelope(t, former, -7, elliptic.P256(), "x")
	expect := func(parts ...string) {
		t.Helper()
		fixture.Contains(t, w.callIn(connection, "/tls", nil), parts...)
		fixture.Contains(t, send(message), parts...)
	}
	admitted := []string{"200 ", `"data":{"a":1}`, account[:8]}

	writeRow()
	expect(admitted...)
	at = until
	expect("401 ")
	at = now
	expect(admitted...)

	forged := envelope(t, w.user, -35, elliptic.P384(), "x")
	forged[len(forged)-1] ^= 1
	fixture.Contains(t, send(forged), "401 ")
	fixture.SlicesEqual(t, used, nil)
	w.call("/tls", w.user, nil)
	send(envelope(t, w.user, -35, elliptic.P384(), "x"))
	fixture.SlicesEqual(t, used, []string{w.user.id(), w.user.id()})

	memory.Write(w.state.store, func(tx *kv.Tx) { tables.UserOverlaps.Delete(tx, account) })
	expect("401 ")
	row.Successor = w.member.id() // who is no user
	writeRow()
	expect("401 ")
}
