package governance_test

import (
	"maps"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// renew does the primary's work after a decision is committed, and returns the reason.
func (w *world) renew(t *testing.T) (why string) {
	t.Helper()
	fixture.Check(t, w.commit(func(tx *kv.Tx) (err error) {
		why, err = w.engine.Node.RenewSecret(tx)
		return err
	}))
	return why
}

// shareSnapshot holds the shares of members at some time, which the ledger keeps for ever, and
// their keys of that time.
type shareSnapshot struct {
	row    tables.RecoveryShares
	shares map[string][]byte
}

func (w *world) snapshotShares(t *testing.T) shareSnapshot {
	t.Helper()
	l := shareSnapshot{w.sharesRow(t), map[string][]byte{}}
	for name, p := range w.people {
		if sealed, ok := l.row.EncryptedShares[p.id]; ok {
			l.shares[name] = plainOAEP(t, p, sealed)
		}
	}
	return l
}

// opensCurrentSecret reports whether these members, with what they had then, can open the current
// secret.
func (l shareSnapshot) opensCurrentSecret(w *world, names ...string) bool {
	var shares [][]byte
	for _, name := range names {
		shares = append(shares, l.shares[name])
	}
	return w.sharesOpenSecret(l.row, len(shares), shares...)
}

// setMember registers somebody again, with the current key and role.
func (w *world) setMember(name string, more map[string]any) string {
	p := w.person(name)
	args := map[string]any{"cert": string(p.cert), "encryption_pub_key": p.encryptionKey(w.t)}
	maps.Copy(args, more)
	return actionJSON("set_member", args)
}

func setThreshold(n int) string {
	return actionJSON("set_recovery_threshold", map[string]any{"recovery_threshold": n})
}

func (w *world) opening() string {
	return actionJSON("transition_service_to_open", map[string]any{"next_service_identity": w.cert})
}

// A member who loses the right to the ledger secret cannot open later entries with old shares.
func TestRenewalInvalidatesOldShares(t *testing.T) {
	owner := func(t *testing.T, w *world) {
		w.acceptActions(w.setMember("carol", map[string]any{"recovery_role": "Owner"}))
		w.activate(t, "carol")
		w.renew(t)
	}
	for name, c := range map[string]struct {
		threshold uint64
		before    func(t *testing.T, w *world)
		thieves   []string // who could open the secret with what they had
		change    func(t *testing.T, w *world)
		returns   string // who acknowledges the state again afterwards
	}{
		"a higher threshold": {1, nil, []string{"alice"}, func(_ *testing.T, w *world) { w.acceptActions(setThreshold(2)) }, ""},
		"new shares": {2, nil, []string{"alice", "bob"}, func(_ *testing.T, w *world) {
			w.acceptActions(actionJSON("trigger_recovery_shares_refresh", nil))
		}, ""},
		"an owner becomes a participant": {2, owner, []string{"carol"},
			func(t *testing.T, w *world) {
				w.acceptActions(w.setMember("carol", map[string]any{
					"recovery_role": "Participant",
				}))
			}, "carol"},
		"an owner loses the key": {2, owner, []string{"carol"}, func(t *testing.T, w *world) {
			w.acceptActions(w.setMember("carol", map[string]any{"encryption_pub_key": nil}))
		}, "carol"},
		"a stolen key is replaced": {1, nil, []string{"carol"}, func(t *testing.T, w *world) {
			w.person("carol").box = newBox(t)
			w.acceptActions(w.setMember("carol", nil))
		}, "carol"},
		"a member is removed before it is active again": {1, nil, []string{"carol"},
			func(t *testing.T, w *world) {
				w.acceptActions(w.setMember("carol", nil))
				w.acceptActions(actionJSON("remove_member", map[string]any{
					"member_id": w.id("carol"),
				}))
			}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := openThree(t, c.threshold)
			if c.before != nil {
				c.before(t, w)
			}
			old := w.snapshotShares(t)
			if !old.opensCurrentSecret(w, c.thieves...) {
				t.Fatal("this test needs thieves who can open the secret")
			}
			if why := w.renew(t); why != "" {
				t.Fatalf("a new secret without a reason: %s", why)
			}
			c.change(t, w)
			for _, back := range []string{"", c.returns} {
				if back != "" {
					w.activate(t, back)
				}
				w.renew(t)
				if old.opensCurrentSecret(w, c.thieves...) {
					t.Errorf("%v still open the secret in force", c.thieves)
				}
				fixture.Equal(t, w.renew(t), "", "and a new secret again")
			}
			if now := w.snapshotShares(t); !now.opensCurrentSecret(w, "alice", "bob") &&
				!now.opensCurrentSecret(w, "alice") {
				t.Error("the members cannot recover the service any more")
			}
		})
	}
}

// TestSharesFromBeforeTheOpening: members change their decisions while the service opens, and the
// secret of that time stays in force.
func TestSharesFromBeforeTheOpening(t *testing.T) {
	for name, change := range map[string]func(w *world) string{
		"a higher threshold": func(*world) string { return setThreshold(2) },
		"a member without a key": func(w *world) string {
			return actionJSON("set_member", map[string]any{"cert": string(w.person("carol").cert)})
		},
	} {
		w := threeActive(t, 2)
		w.acceptActions(setThreshold(1))
		old := w.snapshotShares(t)
		w.acceptActions(change(w))
		w.acceptActions(w.opening())
		if !old.opensCurrentSecret(w, "carol") {
			t.Fatal("this test needs a share that opens the secret in force")
		}
		if w.renew(t) == "" || w.renew(t) != "" || old.opensCurrentSecret(w, "carol") {
			t.Errorf("%s: want one new secret, which carol alone does not open", name)
		}
	}
}

// The secret stays the same if a change takes no right away. No secret is made if members could not
// get shares of it.
func TestNoSecretWithoutAReason(t *testing.T) {
	w := openThree(t, 2)
	w.acceptActions(actionJSON("set_member_data", map[string]any{
		"member_id": w.id("bob"), "member_data": map[string]any{"a": 1},
	}))
	w.acceptActions(actionJSON("trigger_ledger_rekey", nil))
	w.acceptActions(actionJSON("set_user", map[string]any{"cert": string(w.person("alice").cert)}))
	fixture.Equal(t, w.renew(t), "", "a new secret")
	w = openThree(t, 3)
	before := w.sharesRow(t)
	w.acceptActions(w.setMember("carol", nil))
	err := w.commit(func(tx *kv.Tx) error { _, err := w.engine.Node.RenewSecret(tx); return err })
	fixture.Fails(t, err, "greater than the number of active recovery participants (2)",
		"two members for a threshold of three")
	got := w.sharesRow(t)
	if string(got.WrappedLatestLedgerSecret) != string(before.WrappedLatestLedgerSecret) {
		t.Error("the shares that were good are gone")
	}
	w.activate(t, "carol")
	if w.renew(t) == "" || !w.snapshotShares(t).opensCurrentSecret(w, "alice", "bob", "carol") {
		t.Error("no new secret when the members are complete again")
	}
}

// The shares on the ledger lead back to the old secrets.
func TestNoRenewalWhileRecovering(t *testing.T) {
	w := newRecoveringWorld(t)
	before := w.sharesRow(t)
	w.put(func(tx *kv.Tx) { tables.MemberKeys.Delete(tx, w.id("bob")) })
	for range 2 {
		fixture.Equal(t, w.renew(t), "", "a new secret")
		// waiting for shares
		fixture.Check(t, w.decide(t, w.recovery()))
	}
	after := w.sharesRow(t)
	if string(after.WrappedLatestLedgerSecret) != string(before.WrappedLatestLedgerSecret) {
		t.Error("the shares were overwritten")
	}
}

// testNode is a node that the test service knows, with its key.
type testNode struct {
	id  string
	key *keys.EncryptionKey
}

// addTrustedNode adds a node. Only nodes that joined have a seqno of secrets; founders have none.
func (w *world) addTrustedNode(t *testing.T, id string, joined bool) testNode {
	t.Helper()
	key := boxOf(t, "node "+id)
	pem := fixture.Must(key.PublicPEM())(t)
	m := testNode{strings.Repeat(id, 64), key}
	w.put(func(tx *kv.Tx) {
		row := tables.NodeInfo{
			EncryptionPubKey: string(pem), Status: tables.NodeTrusted,
			QuoteInfo: tables.QuoteInfo{Format: tables.QuoteVirtual},
		}
		if joined {
			start := ledger.Seqno(1)
			row.LedgerSecretSeqno = &start
		}
		fixture.NoError(t, tables.Nodes.Put(tx, m.id, row))
		tables.EndorsedCerts.Put(tx, m.id, nil)
	})
	return m
}

// knowsSecret reports whether the newest announced secret is sealed for the node, and in force.
func (m testNode) knowsSecret(t *testing.T, w *world) bool {
	t.Helper()
	tx := w.store.Begin()
	defer tx.Release()
	row := rowOf(t, tx, tables.EncryptedSecrets.Get)
	for _, part := range row[m.id] {
		if plain, err := m.key.Decrypt(part.EncryptedSecret); err == nil &&
			string(plain) == string(w.latestSecret().Bytes()) {
			return true
		}
	}
	return false
}

// commitRetirement does the primary's work when consensus no longer needs the node.
func (w *world) commitRetirement(t *testing.T, m testNode) {
	t.Helper()
	w.put(func(tx *kv.Tx) {
		row, ok, err := tables.Nodes.Get(tx, m.id)
		if err != nil || !ok || row.Status != tables.NodeRetired {
			t.Fatalf("%+v, %v", row, err)
		}
		row.RetiredCommitted = true
		fixture.NoError(t, tables.Nodes.Put(tx, m.id, row))
	})
}

// A removed node can read the ledger as long as its vote may be needed, and nothing after that,
// however members asked for its removal.
func TestRemovedNodesAreLockedOut(t *testing.T) {
	const rekey = `{"name":"trigger_ledger_rekey"}`
	for name, proposals := range map[string]func(remove string) [][]string{
		"removed, then a new secret, together": func(remove string) [][]string {
			return [][]string{{remove, rekey}}
		},
		"a new secret, then removed, together": func(remove string) [][]string {
			return [][]string{{rekey, remove}}
		},
		"removed, and a new secret at once": func(remove string) [][]string {
			return [][]string{{remove}, {rekey}}
		},
		"removed, and nothing else": func(remove string) [][]string {
			return [][]string{{remove}}
		},
	} {
		for _, joined := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				w := openThree(t, 2)
				broken, sound := w.addTrustedNode(t, "b", joined), w.addTrustedNode(t, "c", true)
				w.acceptActions(rekey)
				if !broken.knowsSecret(t, w) || w.renew(t) != "" {
					t.Fatal("this test needs a node that knows the secret in force")
				}
				for _, actions := range proposals(actionJSON("remove_node",
					map[string]any{"node_id": broken.id})) {
					w.acceptActions(actions...)
				}
				if !broken.knowsSecret(t, w) || w.renew(t) != "" {
					t.Error("a node that still votes cannot read what it has to acknowledge")
				}
				w.commitRetirement(t, broken)
				if !joined { // the operator is faster
					w.put(func(tx *kv.Tx) {
						row, _, err := tables.Nodes.Get(tx, broken.id)
						if err == nil {
							err = governance.RemoveRetiredNode(tx, broken.id, &row)
						}
						fixture.NoError(t, err)
					})
				}
				if w.renew(t) == "" || broken.knowsSecret(t, w) || !sound.knowsSecret(t, w) {
					t.Errorf("afterwards the removed node knows the secret in force: %t, the other one: %t", broken.knowsSecret(t, w), sound.knowsSecret(t, w))
				}
				fixture.Equal(t, w.renew(t), "", "and a new secret again")
				if !w.snapshotShares(t).opensCurrentSecret(w, "alice", "bob") ||
					w.snapshotShares(t).opensCurrentSecret(w, "alice") {
					t.Error("the shares do not open the secret in force as they should")
				}
			})
		}
	}
}
