package membership

import (
	"bytes"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

type fakeGroup struct {
	joint bool
	ids   []uint64
}

func (v fakeGroup) Joint() bool        { return v.joint }
func (v fakeGroup) Has(id uint64) bool { return slices.Contains(v.ids, id) }

func retiring(t *testing.T) (w *testEnv, stays, goes *node) {
	w = newTestEnv(t, tables.ServiceOpening)
	stays, goes = newNode(t, here), newNode(t, "127.0.0.1:2")
	for _, n := range []*node{stays, goes} {
		w.joined(n, true)
	}
	w.set(goes, tables.NodeRetired)
	return w, stays, goes
}

func (n *node) raft() uint64 { id, _ := RaftID(n.id); return id }

func (w *testEnv) complete(committed ledger.Seqno, g Group) (ids []string) {
	w.put(func(tx *kv.Tx) {
		var err error
		ids, err = CompleteRetirements(tx, committed, g)
		fixture.Check(w.t, err)
		if tx.Wrote() != (len(ids) > 0) {
			w.t.Error("wrote and marked nobody, or the other way round")
		}
	})
	return ids
}

func TestRetirementCompletesWhenNobodyNeedsTheNode(t *testing.T) {
	w, stays, goes := retiring(t)
	head := w.store.Head().Seqno
	without, with := fakeGroup{ids: []uint64{stays.raft()}},
		fakeGroup{ids: []uint64{stays.raft(), goes.raft()}}
	for name, c := range map[string]struct {
		committed ledger.Seqno
		group     fakeGroup
	}{
		"not committed": {head - 1, without}, "still in the group": {head, with}, "the group is changing": {head, fakeGroup{true, without.ids}},
	} {
		if ids := w.complete(c.committed, c.group); len(ids) != 0 {
			t.Errorf("%s: marked %v", name, ids)
		}
	}
	if ids := w.complete(head, without); !slices.Equal(ids, []string{goes.id}) {
		t.Fatalf("marked %v", ids)
	}
	if row, _ := w.row(goes.id); !row.RetiredCommitted || row.Status != tables.NodeRetired {
		t.Errorf("row %+v", row)
	}
	if row, _ := w.row(stays.id); row.RetiredCommitted {
		t.Error("a node in office is marked")
	}
	if ids := w.complete(head+1, without); len(ids) != 0 {
		t.Errorf("marked %v twice", ids)
	}
}

// The row that completes a retirement is newer than the change of the voting nodes, and a node that
// joined since then sees nothing else.
func TestSinceIsTheSameOnANodeThatCameLater(t *testing.T) {
	w, stays, _ := retiring(t)
	since := func(r *Roster) (s ledger.Seqno) {
		w.read(func(tx *kv.Tx) { s = r.At(tx).Since })
		return s
	}
	w.set(stays, tables.NodePending)
	var old Roster
	since(&old)
	w.set(stays, tables.NodeTrusted)
	want := since(&old)
	w.complete(w.store.Head().Seqno, fakeGroup{ids: []uint64{stays.raft()}})
	if a, b := since(&old), since(&Roster{}); a != want || b != want {
		t.Errorf("since %d on an old node, %d on a new one, want %d", a, b, want)
	}
}

func TestRemovableOnlyWhenTheMarkIsCommitted(t *testing.T) {
	w, stays, goes := retiring(t)
	w.complete(w.store.Head().Seqno, fakeGroup{ids: []uint64{stays.raft()}})
	head := w.store.Head().Seqno
	w.read(func(tx *kv.Tx) {
		for _, n := range []*node{stays, goes} {
			row, _, err := tables.Nodes.Get(tx, n.id)
			fixture.Check(t, err)
			if Removable(tx, n.id, &row, head-1) {
				t.Error("removable before the mark is committed")
			}
			fixture.Equal(t, Removable(tx, n.id, &row, head), n == goes, n.id, "removable is wrong")
		}
	})
}

// The row has the same bytes as in CCF, whose native code wrote it after a script had.
func TestMarkIsWrittenAsRecorded(t *testing.T) {
	var rows [][]byte
	const node = "e69f149e" // retired at 62, marked at 64
	var id string
	entries(t, "trio_log/ledger", func(e *ledger.Entry) {
		m, _ := e.Public.Writes.Map(tables.NodesInfo)
		for _, w := range m.Writes {
			if string(w.Key[:8]) == node {
				id, rows = string(w.Key), append(rows, w.Value)
			}
		}
	})
	if len(rows) < 2 {
		t.Fatalf("the recorded ledger has %d rows of %s", len(rows), node)
	}
	w := newTestEnv(t, tables.ServiceOpen)
	at := w.put(func(tx *kv.Tx) { tx.Map(tables.NodesInfo).Put([]byte(id), rows[len(rows)-2]) })
	w.complete(at.Seqno, fakeGroup{})
	w.read(func(tx *kv.Tx) {
		if got, _ := tx.Map(tables.NodesInfo).Get([]byte(id)); !bytes.Equal(got,
			rows[len(rows)-1]) {
			t.Errorf("row\n%s\nwant\n%s", got, rows[len(rows)-1])
		}
	})
}

// primary plays consensus for a Retirer.
type primary struct {
	*testEnv
	leads     atomic.Bool
	committed atomic.Uint64
}

func (p *primary) CanReplicate() bool     { return p.leads.Load() }
func (p *primary) Committed() ledger.TxID { return ledger.TxID{View: 2, Seqno: p.committed.Load()} }
func (p *primary) Begin() *kv.Tx          { return p.store.Begin() }

func TestRetirerWorksWhenItIsWoken(t *testing.T) {
	w, stays, goes := retiring(t)
	p := &primary{testEnv: w}
	group := atomic.Pointer[fakeGroup]{}
	group.Store(&fakeGroup{ids: []uint64{stays.raft(), goes.raft()}})
	done, failures := make(chan ledger.TxID), atomic.Int32{}
	r := NewRetirer(Retirer{
		Ledger: p, Group: func() Group { return *group.Load() },
		Log: fixture.Quiet, RetryDelay: time.Millisecond,
		Submit: func(tx *kv.Tx) (ledger.TxID, error) {
			defer tx.Release()
			if failures.Add(1) < 3 {
				return ledger.TxID{}, errors.New("conflict")
			}
			id := memory.Append(w.store, tx)
			done <- id
			return id, nil
		},
	})
	stop := fixture.Background(t, r.Run)
	for _, step := range []func(){
		func() { p.committed.Store(w.store.Head().Seqno) },
		func() { p.leads.Store(true) },
		func() { group.Store(&fakeGroup{ids: []uint64{stays.raft()}}) },
	} {
		select {
		case id := <-done:
			t.Fatalf("completed too early, at %s", id)
		default:
		}
		step()
		r.Wake()
		r.Wake() // two calls count as one
	}
	select {
	case <-done:
	case <-time.After(30 * time.Second):
		t.Fatal("the retirement was never completed")
	}
	stop()
	if row, _ := w.row(goes.id); !row.RetiredCommitted {
		t.Error("not marked")
	}
	if failures.Load() < 3 {
		t.Error("a failure was not tried again")
	}
}

// Nothing wakes the Retirer of a primary that serves again in the same view, after a handover that
// failed.
func TestRetirerNoticesBecomingPrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, stays, goes := retiring(t)
		p := &primary{testEnv: w}
		p.committed.Store(w.store.Head().Seqno)
		stop := fixture.Background(t, NewRetirer(Retirer{
			Ledger: p, Group: func() Group { return fakeGroup{ids: []uint64{stays.raft()}} },
			Log: fixture.Quiet,
			Submit: func(tx *kv.Tx) (ledger.TxID, error) {
				defer tx.Release()
				return memory.Append(w.store, tx), nil
			},
		}).Run)
		synctest.Wait()
		p.leads.Store(true)
		time.Sleep(2 * time.Second)
		stop()
		row, _ := w.row(goes.id)
		fixture.Equal(t, row.RetiredCommitted, true, "the retirement is complete")
	})
}
