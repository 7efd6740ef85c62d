package history_test

import (
	"testing"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
	"concordat/tests/fixture"
)

// rootFixture is an open service that knows what it signed.
type rootFixture struct {
	*world
	signed map[ledger.TxID]witness.Statement
}

func newRootFixture(t *testing.T, rule string) *rootFixture {
	w := &rootFixture{newWorld(t), map[ledger.TxID]witness.Statement{}}
	w.open()
	if rule != "" {
		w.decide(`{"actions":[{"name":"set_root_recording","args":` + rule + `}]}`)
	}
	return w
}

// root appends a signature transaction.
func (w *rootFixture) root() witness.Statement {
	id := ledger.TxID{View: w.view, Seqno: w.tree.Size()}
	w.signed[id] = witness.Statement{Root: w.tree.Root().Hex(), Service: "key", TxID: id.String()}
	w.sign()
	return w.signed[id]
}

// record does what the endpoint does.
func (w *rootFixture) record(name string, s witness.Statement) error {
	tx := w.store.Begin()
	defer tx.Release()
	err := governance.RecordRoot(tx, w.authenticate(tx, name, cose.TypeRoot, "", s.Marshal()),
		func(id ledger.TxID) (witness.Statement, bool) {
			s, ok := w.signed[id]
			return s, ok
		})
	if err == nil {
		w.append(tx.WriteSet())
	}
	return err
}

func TestRootsAboutRootsEnd(t *testing.T) {
	w := newRootFixture(t, `{"every":10}`)
	recorded, newest := 0, w.root()
	for range 30 {
		for _, name := range []string{"alice", "bob"} {
			if w.record(name, newest) == nil {
				recorded++
				newest = w.root()
			}
		}
	}
	fixture.Equal(t, recorded, 2)
	for range 40 {
		newest = w.root()
	}
	fixture.Check(t, w.record("alice", newest))
	w.checkNoDiscrepancies()
}

func TestOnlyRootsOfThisLedgerAreRecordedAndOnlyByTheRule(t *testing.T) {
	w := newRootFixture(t, "")
	s := w.root()
	fixture.Fails(t, w.record("alice", s), "have not voted for set_root_recording")
	w.decide(`{"actions":[{"name":"set_root_recording"}]}`)
	for _, other := range []witness.Statement{
		{Root: w.tree.Root().Hex(), Service: s.Service, TxID: s.TxID},
		{Root: s.Root, Service: "another", TxID: s.TxID}, {Root: s.Root, Service: s.Service, TxID: "2.999"},
	} {
		fixture.Fails(t, w.record("alice", other), "no such root committed")
	}
	fixture.Check(t, w.record("alice", s))
	fixture.Fails(t, w.record("alice", s), "The next root of this member")
}

// A primary writes what the endpoint would have refused.
func TestAuditorsFindRootsThatWereNotToBeRecorded(t *testing.T) {
	for want, c := range map[string]struct{ rule, kind, root, as string }{
		"no rule allows it":                {"", cose.TypeRoot, "", "alice"},
		"the member signed something else": {"{}", cose.TypeAck, "", "alice"},
		"this ledger never had it":         {"{}", cose.TypeRoot, "00", "alice"},
		"as its signer":                    {"{}", cose.TypeRoot, "", "bob"},
	} {
		w := newRootFixture(t, c.rule)
		s := w.root()
		s.Root += c.root
		w.commit(func(tx *kv.Tx) error {
			return tables.MemberRoots.Put(tx, w.people[c.as].id, tables.MemberRoot{
				Message: w.authenticate(tx, "alice", c.kind, "", s.Marshal()).Envelope, Seqno: w.tree.Size() - 1,
			})
		})
		events := fixture.Must(w.history(nil))(t)
		fixture.Equal(t, hasDiscrepancy(events, len(w.entries), want), true, want,
			discrepancies(events))
	}
}
