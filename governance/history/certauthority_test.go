package history_test

import (
	"crypto/elliptic"
	"crypto/rand"
	"testing"

	"concordat/governance"
	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// voteOnAuthority passes a proposal with one action. tamper changes the entry that accepts it.
func voteOnAuthority(w *world, name string, tamper func(ledger.WriteSet) ledger.WriteSet) {
	id := w.propose("alice", `{"actions":[{"name":"`+name+`","args":{}}]}`)
	w.vote("alice", id, yes)
	w.tamper = tamper
	w.vote("bob", id, yes)
}

// certifyInto returns the row of an authority with a key, which certifies a service.
func certifyInto(t *testing.T, keyPEM []byte, cert, service string) []byte {
	issuer := keys.Issuer{
		Key:  fixture.Must(keys.ParsePrivateKeyPEM(keyPEM))(t),
		Cert: fixture.Must(keys.ParseCertPEM([]byte(cert)))(t),
	}
	certified := fixture.Must(keys.CertifyService(rand.Reader,
		fixture.Must(keys.ParseCertPEM([]byte(service)))(t), issuer))(t)
	return fixture.Must(jsondoc.Marshal(tables.AuthorityCerts{
		Cert: cert, ServiceCert: string(certified),
	}))(t)
}

// newAuthorityRow returns the row of an authority that the service did not make.
func newAuthorityRow(t *testing.T, days int, service string) []byte {
	key := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	cert := fixture.Must(keys.AuthorityCert(rand.Reader, key,
		keys.ValidForDays(validity.NotBefore, days)))(t)
	return certifyInto(t, fixture.Must(key.PEM())(t), string(cert), service)
}

func TestForgedCertAuthority(t *testing.T) {
	const vote = "set_certificate_authority"
	withRow := func(row []byte) func(ledger.WriteSet) ledger.WriteSet {
		return func(ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.AuthorityTable, ledger.SingleKey, row)
		}
	}
	// awaitRecovery begins an opening without a vote
	awaitRecovery := func(w *world, await func(*kv.Tx, tables.ServiceInfo, string) error) {
		recoverService(w, nil, nil)
		w.commit(func(tx *kv.Tx) error {
			service, _, _ := tables.Service.Get(tx)
			return await(tx, service, tables.RecoveryTypeLocalUnsealing)
		})
	}
	for want, forge := range map[string]func(*testing.T, *world){
		"no proposal asks for this one": func(t *testing.T, w *world) {
			w.append(withRow(newAuthorityRow(t, 3650, w.cert))(nil))
		},
		"no proposal ends it": func(_ *testing.T, w *world) { w.append(withRow(nil)(nil)) },
		"not valid for the 3650 days": func(t *testing.T, w *world) {
			voteOnAuthority(w, vote, withRow(newAuthorityRow(t, 9000, w.cert)))
		},
		"certifies another key": func(t *testing.T, w *world) {
			voteOnAuthority(w, vote, withRow(newAuthorityRow(t, 3650,
				string(w.people["alice"].cert))))
		},
		"did not vote for this overlap": func(t *testing.T, w *world) {
			voteOnAuthority(w, vote, func(ws ledger.WriteSet) ledger.WriteSet {
				var certs tables.AuthorityCerts
				row, _ := ws.Single(tables.AuthorityTable)
				fixture.Check(t, jsondoc.Unmarshal(row, &certs))
				certs.Former = &tables.FormerAuthority{Until: "2099-01-01T00:00:00Z"}
				return withRow(fixture.Must(jsondoc.Marshal(certs))(t))(ws)
			})
		},
		"users.overlaps changes, but no proposal": func(t *testing.T, w *world) {
			w.append(set(nil, tables.UsersOverlaps, "account",
				fixture.Must(jsondoc.Marshal(tables.UserOverlap{}))(t)))
		},
		"neither a vote nor approvals begin it": func(_ *testing.T, w *world) {
			awaitRecovery(w, governance.AwaitEndorsedRecovery)
		},
		"neither a vote nor approvals began the opening": func(t *testing.T, w *world) {
			var key []byte
			voteOnAuthority(w, vote, func(ws ledger.WriteSet) ledger.WriteSet {
				key, _ = ws.Single(tables.AuthorityKeyTable)
				return ws
			})
			awaitRecovery(w, governance.AwaitRecovery)
			w.commit(func(tx *kv.Tx) error {
				service, _, _ := tables.Service.Get(tx)
				certs, _, _ := tables.Authority.Get(tx)
				tx.Map(tables.AuthorityTable).Put(tables.Z8,
					certifyInto(t, key, certs.Cert, w.cert))
				service.Status = tables.ServiceOpen
				return tables.Service.Put(tx, service)
			})
		},
	} {
		t.Run(want, func(t *testing.T) {
			w := newWorld(t)
			w.open()
			voteOnAuthority(w, vote, nil)
			for _, ev := range fixture.Must(w.history(nil))(t) {
				fixture.SlicesEqual(t, ev.Discrepancies, nil, ev.ID)
			}
			forge(t, w)
			saysOf(t, w, len(w.entries), want)
		})
	}
}

// A leaver may have the secret of the entry that removes it, so the key comes in a later one.
func TestAnAuthorityWaitsUntilTheLeaverIsLockedOut(t *testing.T) {
	read := func(w *world) tables.AuthorityCerts {
		tx := w.store.Begin()
		defer tx.Release()
		row, _, err := tables.Authority.Get(tx)
		fixture.Check(t, err)
		return row
	}
	renew := func(w *world) {
		w.commit(func(tx *kv.Tx) error {
			_, err := w.engine.Node.RenewSecret(tx)
			return err
		})
	}
	start := func() (*world, tables.AuthorityCerts) {
		w := newWorld(t)
		w.request = features.Own("0.8.0").Declare([]byte("\n"))
		w.open()
		voteOnAuthority(w, "set_certificate_authority", nil)
		return w, read(w)
	}

	w, old := start()
	w.decide(`{"actions":[{"name":"remove_member","args":{"member_id":"` + w.people["carol"].id +
		`"}},{"name":"set_certificate_authority","args":{}},{"name":"trigger_recovery_shares_refresh"}]}`)
	fixture.Equal(t, read(w).Cert, old.Cert)
	renew(w) // the ledger secret
	fixture.Equal(t, read(w).Cert, old.Cert)
	renew(w)
	fixture.Equal(t, read(w).Cert != old.Cert && !read(w).IsSuccessorDue, true)
	w.checkNoDiscrepancies()

	w, old = start()
	old.IsSuccessorDue = true
	marked := fixture.Must(jsondoc.Marshal(old))(t)
	w.append(set(nil, tables.AuthorityTable, ledger.SingleKey, marked))
	saysOf(t, w, len(w.entries), "no proposal asks for")
}
