package history_test

import (
	"crypto/elliptic"
	"crypto/rand"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// TestChangesWithoutVote: each of these changes needs a vote in an open service.
func TestChangesWithoutVote(t *testing.T) {
	node := strings.Repeat("a", 64)
	row := func(t *testing.T, v any) []byte { return fixture.Must(jsondoc.Marshal(v))(t) }
	for name, l := range map[string]struct {
		tamper func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet
		want   string
	}{
		"code that CCF's nodes run in place of the module": {func(_ *testing.T, _ *world,
			ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.ModulesBytecode, "/app.js", []byte{1})
		}, "modules_quickjs_bytecode changes"},
		"another key for a node": {func(t *testing.T, w *world,
			ws ledger.WriteSet) ledger.WriteSet {
			tx := w.store.Begin()
			defer tx.Release()
			n, _, err := tables.Nodes.Get(tx, node)
			if err != nil {
				t.Fatal(err)
			}
			n.EncryptionPubKey = "mine"
			return set(ws, tables.NodesInfo, node, row(t, n))
		}, "has other keys, evidence or data"},
		"a certificate for a node": {func(_ *testing.T, w *world,
			ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.NodesEndorsedCerts, strings.Repeat("b", 64), []byte(w.cert))
		}, "is given a certificate of the service"},
		"a key for an issuer's tokens": {func(t *testing.T, _ *world,
			ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.JWTKeysTable,
				"k", row(t, []tables.JWTKey{{Issuer: "https://mine", PublicKey: []byte{1}}}))
		}, "a signing key of the JWT issuer https://mine changes"},
		"the ledger secrets": {func(t *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.EncryptedSecretsTable, ledger.SingleKey,
				row(t, map[string][]tables.NodeSecret{node: {{}}}))
		}, "no recovery goes on"},
		"a share for a stranger": {func(t *testing.T, _ *world,
			ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.RecoverySharesTable, ledger.SingleKey,
				row(t, tables.RecoveryShares{EncryptedShares: map[string][]byte{"mallory": {1}}}))
		}, "a recovery share is dealt to mallory, who is no active member"},
		"what the service says of itself": {func(t *testing.T, w *world,
			ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.ServiceInfoTable, ledger.SingleKey,
				row(t, tables.ServiceInfo{
					Cert: w.cert, Status: tables.ServiceOpen, ServiceData: jsondoc.Opaque(`"x"`),
				}))
		}, "what the service says of itself changes"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.open()
			w.tamper = func(ws ledger.WriteSet) ledger.WriteSet { return l.tamper(t, w, ws) }
			w.commit(func(*kv.Tx) error { return nil })
			events, err := w.history(nil)
			if err != nil {
				t.Fatal(err)
			}
			if got := discrepancies(events); !hasDiscrepancy(events, len(w.entries), l.want) {
				t.Errorf("want %q, got %q", l.want, got)
			}
		})
	}
}

// TestTheServiceRenewsItsSecret: it does so by itself, and only for the nodes that members trust.
func TestTheServiceRenewsItsSecret(t *testing.T) {
	for _, stranger := range []bool{false, true} {
		w := newWorld(t)
		w.open()
		w.decide(`{"actions":[{"name":"trigger_recovery_shares_refresh"}]}`)
		if stranger {
			w.tamper = func(ws ledger.WriteSet) ledger.WriteSet {
				parts := map[string][]tables.NodeSecret{strings.Repeat("b", 64): {{}}}
				return set(ws, tables.EncryptedSecretsTable, ledger.SingleKey,
					fixture.Must(jsondoc.Marshal(parts))(t))
			}
		}
		w.commit(func(tx *kv.Tx) error {
			why, err := w.engine.Node.RenewSecret(tx)
			if why == "" {
				t.Error("this test needs a new secret")
			}
			return err
		})
		if !stranger {
			w.checkNoDiscrepancies()
			continue
		}
		events, err := w.history(nil)
		if err != nil || !hasDiscrepancy(events, len(w.entries), "ledger secrets are handed out") {
			t.Errorf("a secret for a stranger: %q, %v", discrepancies(events), err)
		}
	}
}

// TestPendingNodesLeaveWithoutVote: this needs no vote, because they had no part in the service.
func TestPendingNodesLeaveWithoutVote(t *testing.T) {
	w := newWorld(t)
	w.open()
	key := fixture.Must(keys.Generate(elliptic.P384(), rand.Reader))(t)
	id := w.pending(key)
	w.commit(func(tx *kv.Tx) error { tables.Nodes.Delete(tx, id); return nil })
	w.checkNoDiscrepancies()
}

// TestNodesRefreshKeys: only of issuers for which members asked for it.
func TestNodesRefreshKeys(t *testing.T) {
	w := newWorld(t)
	w.open()
	w.decide(`{"actions":[{"name":"set_ca_cert_bundle","args":{"name":"ca","cert_bundle":` +
		w.quote(w.cert) + `}},` +
		`{"name":"set_jwt_issuer","args":{"issuer":"https://issuer.example","auto_refresh":true,"ca_cert_bundle_name":"ca"}}]}`)
	w.commit(func(tx *kv.Tx) error {
		return tables.JWTKeys.Put(tx, "k", []tables.JWTKey{{
			Issuer: "https://issuer.example", PublicKey: []byte{1},
		}})
	})
	w.checkNoDiscrepancies()
}

// TestAckOfAnotherLedger: a member's valid signature over the state of another ledger does not
// activate anybody here.
func TestAckOfAnotherLedger(t *testing.T) {
	w := newWorld(t)
	w.genesis()
	w.sign()
	w.tamper = func(ws ledger.WriteSet) ledger.WriteSet {
		digest := strings.Repeat("5", 64)
		return set(ws, tables.MembersAcks, w.people["alice"].id,
			fixture.Must(jsondoc.Marshal(tables.MemberAck{StateDigest: digest}))(t))
	}
	w.commit(func(tx *kv.Tx) error {
		_, err := governance.UpdateStateDigest(tx,
			w.authenticate(tx, "alice", cose.TypeStateDigest, "", nil))
		return err
	})
	events, err := w.history(nil)
	if err != nil {
		t.Fatal(err)
	}
	if !hasDiscrepancy(events, len(w.entries), "which this ledger never had") {
		t.Errorf("%q", discrepancies(events))
	}
}

// TestMemberWithoutStatus: a certificate alone gives no right to vote.
func TestMemberWithoutStatus(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	w.propose("alice", w.addUser("dave"))
	first, last := fixture.Must(ledger.ParseEntry(w.entries[0]))(t),
		fixture.Must(ledger.ParseEntry(w.entries[len(w.entries)-1]))(t)
	var entries [][]byte
	for _, ws := range []ledger.WriteSet{set(first.Public.Writes, tables.MembersInfo,
		w.people["alice"].id, nil), last.Public.Writes} {
		raw, _, _, err := ledger.AppendEntry(nil,
			ledger.TxID{View: 2, Seqno: uint64(len(entries)) + 1}, 0, ledger.Digest{}, ws, w.secret)
		if err != nil {
			t.Fatal(err)
		}
		entries = append(entries, raw)
	}
	events, err := readAll(t, entries, nil)
	if err != nil {
		t.Fatal(err)
	}
	if !hasDiscrepancy(events, 2, "is unknown, not Active") {
		t.Errorf("%q", discrepancies(events))
	}
}
