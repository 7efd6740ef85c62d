package history_test

import (
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// The nodes of these tests.
var (
	livingNode = strings.Repeat("b", 64)
	deadNode   = strings.Repeat("c", 64)
	freshNode  = strings.Repeat("d", 64)
)

// replacementChange is what one entry does to the nodes. Tests spoil one part of it.
type replacementChange struct {
	use     tables.Replacement
	in, out tables.NodeInfo
	also    func(tx *kv.Tx) error
}

// newReplacementFixture is a service with two trusted nodes of other code than the first one, a
// node that waits, and a rule of two uses.
func newReplacementFixture(t *testing.T, rule string) (*world, *replacementChange) {
	t.Helper()
	w := newWorld(t)
	w.open()
	row := tables.NodeInfo{
		CodeDigest: "code", Status: tables.NodePending,
		NodeToNodeInterface: jsondoc.Opaque(`{"bind_address":"[::]:1","published_address":"a.example:1"}`),
		QuoteInfo:           tables.QuoteInfo{Format: tables.QuoteVirtual},
	}
	for _, id := range []string{livingNode, deadNode, freshNode} {
		w.commit(func(tx *kv.Tx) error { return tables.Nodes.Put(tx, id, row) })
	}
	for _, id := range []string{livingNode, deadNode} {
		w.decide(`{"actions":[{"name":"transition_node_to_trusted","args":{"node_id":"` + id +
			`","valid_from":"20260101000000Z"}}]}`)
	}
	if rule != "" {
		w.decide(`{"actions":[{"name":"set_node_replacement","args":` + rule + `}]}`)
	}
	c := &replacementChange{use: tables.Replacement{
		NodeID: freshNode, Replaces: deadNode, SilentSeconds: 60, Used: 1,
	}}
	tx := w.store.Begin()
	defer tx.Release()
	c.use.Rule, _ = tx.Map(tables.NodesReplacement).Version(tables.Z8)
	var err error
	if c.in, _, err = tables.Nodes.Get(tx, freshNode); err != nil {
		t.Fatal(err)
	}
	if c.out, _, err = tables.Nodes.Get(tx, deadNode); err != nil {
		t.Fatal(err)
	}
	secret := uint64(1)
	c.in.Status, c.in.LedgerSecretSeqno, c.out.Status = tables.NodeTrusted,
		&secret, tables.NodeRetired
	return w, c
}

func (c *replacementChange) write(tx *kv.Tx) error {
	tables.EndorsedCerts.Put(tx, c.use.NodeID, []byte("a certificate"))
	for id, row := range map[string]tables.NodeInfo{c.use.NodeID: c.in, c.use.Replaces: c.out} {
		if err := tables.Nodes.Put(tx, id, row); err != nil {
			return err
		}
	}
	if c.also != nil {
		if err := c.also(tx); err != nil {
			return err
		}
	}
	return tables.Replaced.Put(tx, c.use)
}

const twoUses = `{"silent_seconds":60,"uses":2}`

// TestAReplacementByTheRule needs no proposal.
func TestAReplacementByTheRule(t *testing.T) {
	w, c := newReplacementFixture(t, twoUses)
	w.commit(c.write)
	w.checkNoDiscrepancies()
}

// TestReplacementsAgainstTheRule: each of these entries is like an honest one but for one thing.
func TestReplacementsAgainstTheRule(t *testing.T) {
	other := strings.Repeat("9", 64)
	for name, l := range map[string]struct {
		rule  string
		spoil func(c *replacementChange)
		want  string
	}{
		"no rule":      {"", func(*replacementChange) {}, "members set no rule"},
		"another rule": {twoUses, func(c *replacementChange) { c.use.Rule-- }, "the rule in force is of"},
		"a use twice": {twoUses, func(c *replacementChange) {
			c.use.Used = 0
		}, "this is use 1"},
		"not silent for long":  {twoUses, func(c *replacementChange) { c.use.SilentSeconds = 59 }, "was silent for 59 seconds"},
		"another host":         {twoUses, func(c *replacementChange) { c.setAddress("b.example:1") }, "these are not the two nodes"},
		"another operator now": {twoUses, func(c *replacementChange) { c.in.Operator = other }, "these are not the two nodes"},
		"a third node": {twoUses, func(c *replacementChange) {
			c.also = func(tx *kv.Tx) error { return tables.Nodes.Put(tx, other, c.in) }
		}, "these are not the two nodes"},
		"nobody leaves": {twoUses, func(c *replacementChange) { c.out.Status = tables.NodeTrusted }, "these are not the two nodes"},
		"another key":   {twoUses, func(c *replacementChange) { c.in.EncryptionPubKey = "mine" }, "these are not the two nodes"},
		"an operator whom the rule does not name": {
			`{"operators":["` + other + `"]}`, func(*replacementChange) {},
			"the rule is not for its operator",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, c := newReplacementFixture(t, l.rule)
			l.spoil(c)
			w.commit(c.write)
			w.checkReplacementReported(l.want)
		})
	}
}

func (c *replacementChange) setAddress(address string) {
	c.in.NodeToNodeInterface = jsondoc.Opaque(`{"bind_address":"` + address + `"}`)
}

// checkReplacementReported checks that the last entry has a discrepancy, and that the new node
// counts as one that no member voted for.
func (w *world) checkReplacementReported(want string) {
	w.t.Helper()
	events, err := w.history(nil)
	if err != nil {
		w.t.Fatal(err)
	}
	if !hasDiscrepancy(events, len(w.entries), want) ||
		!hasDiscrepancy(events, len(w.entries), "no proposal is accepted") {
		w.t.Errorf("want %q, got %q", want, discrepancies(events))
	}
}

// TestNodesThatDoNotMatchTheSeat: the rows were like that before the replacement.
func TestNodesThatDoNotMatchTheSeat(t *testing.T) {
	for want, spoil := range map[string]func(row *tables.NodeInfo){
		"they are on different hosts": func(row *tables.NodeInfo) {
			row.NodeToNodeInterface = jsondoc.Opaque(`{"bind_address":"b.example:1"}`)
		},
		"they have different operators": func(row *tables.NodeInfo) {
			row.Operator = strings.Repeat("9", 64)
		},
		"no other trusted node runs its code": func(row *tables.NodeInfo) {
			row.CodeDigest = "new"
		},
	} {
		w, c := newReplacementFixture(t, twoUses)
		c.use.NodeID = strings.Repeat("e", 64) // asked to join later than the other one
		c.in.Status, c.in.LedgerSecretSeqno = tables.NodePending, nil
		spoil(&c.in)
		w.commit(func(tx *kv.Tx) error { return tables.Nodes.Put(tx, c.use.NodeID, c.in) })
		c.in.Status = tables.NodeTrusted
		w.commit(c.write)
		w.checkReplacementReported(want)
	}
}

// Primaries of an earlier release let in a node that differs from the dead one. Their ledgers stay
// honest, and an auditor reads what differs.
func TestANodeThatDiffersGetsARemark(t *testing.T) {
	for seals, remarks := range map[bool]int{false: 0, true: 1} {
		w, c := newReplacementFixture(t, twoUses)
		c.use.NodeID = strings.Repeat("e", 64)
		c.in.Status, c.in.LedgerSecretSeqno = tables.NodePending, nil
		c.in.WillLocallySealLedgerSecrets = seals
		w.commit(func(tx *kv.Tx) error { return tables.Nodes.Put(tx, c.use.NodeID, c.in) })
		c.in.Status = tables.NodeTrusted
		w.commit(c.write)
		events := fixture.Must(w.history(nil))(t)
		said := strings.Join(events[len(events)-1].Remarks, "\n")
		fixture.Equal(t, strings.Count(said, "whose seat it takes"), remarks, said)
		fixture.Equal(t, strings.Count(said, "in will_locally_seal_ledger_secrets:"), remarks, said)
		fixture.Equal(t, len(discrepancies(events)), 0, discrepancies(events))
	}
}

// TestUsesRunOut: the uses of one rule are counted on the ledger.
func TestUsesRunOut(t *testing.T) {
	w, c := newReplacementFixture(t, `{"uses":1}`)
	w.commit(c.write)
	w.checkNoDiscrepancies()
	again := *c
	again.use.NodeID, again.use.Replaces, again.use.Used = deadNode[:63]+"1", freshNode, 2
	row := c.in
	row.Status, row.LedgerSecretSeqno = tables.NodePending, nil
	w.commit(func(tx *kv.Tx) error { return tables.Nodes.Put(tx, again.use.NodeID, row) })
	again.out = c.in
	again.out.Status = tables.NodeRetired
	w.commit(again.write)
	w.checkReplacementReported("the rule allows 1 use, and this is use 2")
}
