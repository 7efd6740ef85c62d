package history_test

import (
	"crypto/elliptic"
	"crypto/rand"
	"slices"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/history"
	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

var (
	oldNode = strings.Repeat("a", 64)
	newNode = strings.Repeat("b", 64)
	pending = strings.Repeat("c", 64)
)

// recoverService loses the nodes of an opened service, one of them not trusted yet, and recovers
// the service. Afterwards it hands out the secrets.
func recoverService(w *world, tamper, lieAfter func(ws ledger.WriteSet) ledger.WriteSet) {
	w.commit(func(tx *kv.Tx) error {
		row, _, err := tables.Nodes.Get(tx, oldNode)
		if err != nil {
			return err
		}
		row.Status = tables.NodePending
		return tables.Nodes.Put(tx, pending, row)
	})
	root := w.tree.Root()
	w.sign()
	key := fixture.Must(keys.Generate(elliptic.P384(), rand.Reader))(w.t)
	c := recoverytx.Create{
		ServiceCert: string(fixture.Must(keys.ServiceCert(rand.Reader, key,
			"CN=Service", validity))(w.t)), NodeID: newNode,
		Node: tables.NodeInfo{
			EncryptionPubKey: string(fixture.Must(encryptionKey().PublicPEM())(w.t)),
			QuoteInfo:        tables.QuoteInfo{Format: tables.QuoteVirtual},
		},
		Trust: governance.Trust{
			VirtualMeasurement: tables.VirtualMeasurement, VirtualHostData: strings.Repeat("2", 64),
		},
		Last: ledger.TxID{View: w.view, Seqno: uint64(len(w.entries))}, Root: root,
	}
	w.view += 2
	w.previous, w.cert = w.cert, c.ServiceCert
	w.tamper = tamper
	w.commit(c.Write)
	w.tamper = lieAfter
	w.commit(func(tx *kv.Tx) error {
		return recoverytx.DistributeSecrets(tx, []secret.Link{{Start: 1, Secret: w.secret}},
			rand.Reader)
	})
}

func TestHonestRecovery(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	recoverService(w, nil, nil)
	events, err := w.history(nil)
	if err != nil {
		t.Fatal(err)
	}
	var told []string
	for _, ev := range events[len(events)-2:] {
		told = append(told, string(ev.Kind))
		told = append(told, ev.Effects...)
	}
	for _, ev := range events {
		for _, s := range append(ev.Discrepancies, ev.Remarks...) {
			t.Errorf("%v: %s", ev.ID, s)
		}
	}
	for _, want := range []string{
		string(history.Recovery), "the service is Recovering", "node cccccccc is removed",
		"node aaaaaaaa is Retired", "the recovered ledger secrets are handed to the nodes",
	} {
		if !slices.ContainsFunc(told, func(s string) bool { return strings.Contains(s, want) }) {
			t.Errorf("%q is not told, but %q", want, told)
		}
	}
}

// TestForgedRecovery: a recovery may only begin after the end of the old service. It must keep the
// proofs of that service, and must not change what members govern.
func TestForgedRecovery(t *testing.T) {
	service := func(t *testing.T, ws ledger.WriteSet, f func(*tables.ServiceInfo)) ledger.WriteSet {
		var s tables.ServiceInfo
		b, _ := ws.Single(tables.ServiceInfoTable)
		if err := jsondoc.Unmarshal(b, &s); err != nil {
			t.Fatal(err)
		}
		f(&s)
		return set(ws, tables.ServiceInfoTable, ledger.SingleKey,
			fixture.Must(jsondoc.Marshal(s))(t))
	}
	node := func(t *testing.T, status tables.NodeStatus) []byte {
		key := string(fixture.Must(encryptionKey().PublicPEM())(t))
		return fixture.Must(jsondoc.Marshal(tables.NodeInfo{
			Status: status, EncryptionPubKey: key,
			QuoteInfo: tables.QuoteInfo{Format: tables.QuoteVirtual},
		}))(t)
	}
	for name, l := range map[string]struct {
		tamper func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet
		want   string
	}{
		"another previous identity": {func(_ *testing.T, _ *world,
			ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.PreviousServiceIdentityTable, ledger.SingleKey, []byte(`"x"`))
		}, "the identity recorded as the previous service's"},
		"no previous identity": {func(_ *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return drop(ws, tables.PreviousServiceIdentityTable)
		}, "the identity recorded as the previous service's"},
		"another last root": {func(_ *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.PreviousRootTable, ledger.SingleKey, []byte(`"00"`))
		}, "the root recorded as the last one"},
		"another beginning": {func(t *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return service(t, ws, func(s *tables.ServiceInfo) {
				s.CurrentServiceCreateTxID = "2.1"
			})
		}, "says that it begins at 2.1"},
		"silent like an old release": {func(t *testing.T, _ *world,
			ws ledger.WriteSet) ledger.WriteSet {
			ws = drop(ws, tables.PreviousServiceIdentityTable)
			return service(t, ws, func(s *tables.ServiceInfo) { s.CurrentServiceCreateTxID = "" })
		}, "the identity recorded as the previous service's"},
		"not counted": {func(t *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return service(t, ws, func(s *tables.ServiceInfo) { *s.RecoveryCount = 0 })
		}, "recoveries are counted as 0, after 0"},
		"the same key": {func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return service(t, ws, func(s *tables.ServiceInfo) { s.Cert = w.previous })
		}, "has the key of the one before"},
		"a second node": {func(t *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.NodesInfo, strings.Repeat("d", 64), node(t, tables.NodeTrusted))
		}, "makes 2 nodes trusted"},
		"the pending one is trusted": {func(t *testing.T, _ *world,
			ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.NodesInfo, pending, node(t, tables.NodeTrusted))
		}, "makes 2 nodes trusted"},
		"an old node stays": {func(t *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			m, _ := ws.Map(tables.NodesInfo)
			out := drop(ws, tables.NodesInfo)
			for _, w := range m.Writes {
				if string(w.Key) != oldNode {
					out = set(out, tables.NodesInfo, string(w.Key), w.Value)
				}
			}
			return out
		}, "stays trusted"},
		"an old node vanishes": {func(_ *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.NodesInfo, oldNode, nil)
		}, "which is Trusted, is removed by a recovery"},
		"a new member": {func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.MembersInfo, strings.Repeat("e", 64),
				[]byte(`{"status":"Active"}`))
		}, "comes or goes, but no proposal is accepted"},
		"another role": {func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.MembersInfo, w.people["bob"].id,
				[]byte(`{"recovery_role":"Owner","status":"Active"}`))
		}, "is given other data or another role"},
		"another constitution": {func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.Constitution, ledger.SingleKey,
				[]byte(`"export function apply() {}"`))
		}, tables.Constitution + " changes"},
		"a rule for dead nodes": {func(_ *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.NodesReplacement, ledger.SingleKey, []byte(`{}`))
		}, tables.NodesReplacement + " changes"},
		"another threshold": {func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.ServiceConfigTable, ledger.SingleKey,
				[]byte(`{"recovery_threshold":9}`))
		}, tables.ServiceConfigTable + " changes"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.foundService()
			recoverService(w, func(ws ledger.WriteSet) ledger.WriteSet {
				return l.tamper(t, w, ws)
			}, nil)
			saysOf(t, w, len(w.entries)-1, l.want)
		})
	}
}

// saysOf looks for a discrepancy of an entry.
func saysOf(t *testing.T, w *world, seqno int, want string) {
	t.Helper()
	events, err := w.history(nil)
	if err != nil {
		t.Fatal(err)
	}
	id := fixture.Must(ledger.ParseEntry(w.entries[seqno-1]))(t).ID().String()
	for _, ev := range events {
		if ev.ID == id && strings.Contains(strings.Join(ev.Discrepancies, "\n"), want) {
			return
		}
	}
	t.Errorf("nothing is said of %s: %q", id, want)
}

// TestSecretsForUntrustedNodes: only nodes that members trusted may get secrets of the service.
func TestSecretsForUntrustedNodes(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	recoverService(w, nil, func(ws ledger.WriteSet) ledger.WriteSet {
		return set(ws, tables.EncryptedSecretsTable, ledger.SingleKey,
			[]byte(`{"`+pending+`":[{"encrypted_secret":"","version":1}]}`))
	})
	saysOf(t, w, len(w.entries), "which is no trusted node")
}

// TestRecoveryBehindNoSignature: entries without a signature were never committed, and may be lost.
func TestRecoveryBehindNoSignature(t *testing.T) {
	for name, spoil := range map[string]func(w *world){
		"unsigned end": func(w *world) { w.propose("alice", `{"actions":[]}`) },
		"other view":   func(w *world) { w.view++ },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.foundService()
			recoverService(w, func(ws ledger.WriteSet) ledger.WriteSet { spoil(w); return ws }, nil)
			saysOf(t, w, len(w.entries)-1, "which is not directly after a signature")
		})
	}
}

// TestReopenedWithoutMembers: an auditor accepts it if members had allowed it, and if the old
// secrets came back in the same entry.
func TestReopenedWithoutMembers(t *testing.T) {
	hand := func(w *world) func(*kv.Tx) error {
		return func(tx *kv.Tx) error {
			return recoverytx.DistributeSecrets(tx, []secret.Link{{Start: 1, Secret: w.secret}},
				rand.Reader)
		}
	}
	for name, c := range map[string]struct {
		allow  bool
		tamper func(ws ledger.WriteSet) ledger.WriteSet
		want   string
	}{
		"allowed":     {true, nil, ""},
		"not allowed": {false, nil, "becomes WaitingForRecoveryShares, but no proposal is accepted"},
		"without secrets": {true, func(ws ledger.WriteSet) ledger.WriteSet { return drop(ws, tables.EncryptedSecretsTable) },
			"becomes WaitingForRecoveryShares, but no proposal is accepted"},
		"for shares": {true, func(ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.LastRecoveryTypeTable, ledger.SingleKey,
				[]byte(`"RECOVERY_SHARES"`))
		}, "becomes WaitingForRecoveryShares, but no proposal is accepted"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.foundService()
			if c.allow {
				id := w.propose("alice",
					`{"actions":[{"name":"set_service_configuration","args":{"unattended_recovery":true}}]}`)
				w.vote("alice", id, yes)
				w.vote("bob", id, yes)
			}
			recoverService(w, nil, nil)
			w.tamper = c.tamper
			w.commit(func(tx *kv.Tx) error {
				if c.allow {
					return recoverytx.Reopen(tx, hand(w))
				}
				// by a node that does not check the permission
				service, _, err := tables.Service.Get(tx)
				if err == nil {
					err = hand(w)(tx)
				}
				if err == nil {
					err = governance.AwaitRecovery(tx, service, tables.RecoveryTypeLocalUnsealing)
				}
				return err
			})
			if c.want != "" {
				saysOf(t, w, len(w.entries), c.want)
				return
			}
			events, err := w.history(nil)
			if err != nil {
				t.Fatal(err)
			}
			for _, ev := range events {
				for _, s := range ev.Discrepancies {
					t.Errorf("%v: %s", ev.ID, s)
				}
			}
		})
	}
}
