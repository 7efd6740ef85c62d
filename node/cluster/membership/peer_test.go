package membership

import (
	"errors"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/tests/fixture"
)

func (w *testEnv) admit(n *node) (level Level, err error) {
	w.read(func(tx *kv.Tx) {
		level, err = Admit(tx, w.joins.Evidence,
			&Peer{NodeID: n.id, SPKI: n.key.SPKI(), Evidence: n.evidence()})
	})
	if err != nil && !errors.Is(err, ErrPeer) {
		w.t.Errorf("the error is %v", err)
	}
	fixture.Equal(w.t, err != nil, level == Refused, "level", level, "with error", err)
	return level, err
}

func TestPeersByStatus(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpen)
	n := newNode(t, here)
	expect := func(want Level) {
		t.Helper()
		if got, err := w.admit(n); got != want {
			t.Errorf("level %d (%v), want %d", got, err, want)
		}
	}
	expect(Refused)
	w.joined(n, true)
	expect(Pending)
	w.trust(n.id, 1)
	expect(Voter)
	w.put(func(tx *kv.Tx) { tables.VirtualHosts.Delete(tx, trustedHost) })
	expect(Voter) // members remove old code from the tables while nodes still run it
	w.set(n, tables.NodeRetired)
	expect(Voter)
	w.change(n.id, func(row *tables.NodeInfo) { row.RetiredCommitted = true })
	expect(Refused)
	w.put(func(tx *kv.Tx) { tables.Nodes.Delete(tx, n.id) })
	expect(Refused)
}

func TestPeersMustShowWhatTheyWereAcceptedFor(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpening)
	n, other := newNode(t, here), newNode(t, "127.0.0.1:2")
	w.joined(n, true)
	own := attest.BindKey(n.key.SPKI())
	good := n.info.QuoteInfo
	for name, spoil := range map[string]func(){
		"other code": func() { n.quote("other", trustedHost, own) },
		"other host": func() { n.quote(tables.VirtualMeasurement, strings.Repeat("0", 64), own) },
		"another key": func() {
			n.quote(tables.VirtualMeasurement, trustedHost, attest.BindKey(other.key.SPKI()))
		},
		"no quote":   func() { n.info.QuoteInfo.Quote = nil },
		"a platform": func() { n.info.QuoteInfo.Format = tables.QuoteSNP },
	} {
		spoil()
		if level, _ := w.admit(n); level != Refused {
			t.Errorf("%s: level %d", name, level)
		}
		n.info.QuoteInfo = good
	}
	w.read(func(tx *kv.Tx) {
		if _, err := Admit(tx, w.joins.Evidence,
			&Peer{NodeID: n.id, SPKI: other.key.SPKI(), Evidence: n.evidence()}); err == nil {
			t.Error("another key under the node's id was admitted")
		}
	})
	// a newer quote about the same
	n.info.QuoteInfo.Quote = []byte(strings.Replace(string(good.Quote), `,`, `, `, 1))
	if level, err := w.admit(n); level != Voter {
		t.Errorf("level %d: %v", level, err)
	}
	n.info.QuoteInfo = good
	w.change(n.id, func(row *tables.NodeInfo) { row.PublicKey = "another" })
	if level, _ := w.admit(n); level != Refused {
		t.Error("admitted with another key than in its row")
	}
}

// TestNodesOfAServiceThatIsGone: they are no peers, also before their retirement is complete.
func TestNodesOfAServiceThatIsGone(t *testing.T) {
	w, stays, _ := retiring(t)
	for _, c := range []struct {
		began ledger.Seqno
		peers int
	}{{1, 1}, {w.store.Head().Seqno, 0}} {
		w.put(func(tx *kv.Tx) {
			id := ledger.TxID{View: 2, Seqno: c.began}.String()
			fixture.Check(t, tables.Service.Put(tx,
				tables.ServiceInfo{CurrentServiceCreateTxID: id}))
		})
		w.read(func(tx *kv.Tx) {
			if peers := (&Roster{}).At(tx).Peers(stays.id); len(peers) != c.peers {
				t.Errorf("the service begins at %d: peers %v", c.began, peers)
			}
		})
	}
}

func TestRosterFollowsTheTable(t *testing.T) {
	w, stays, goes := retiring(t)
	r := &Roster{}
	list := func() (l *List) {
		w.read(func(tx *kv.Tx) { l = r.At(tx) })
		return l
	}
	first := list()
	if list() != first {
		t.Error("the list was read again although nothing changed")
	}
	if len(first.Members) != 2 || first.NodeID(stays.raft()) != stays.id ||
		first.NodeID(7) != "" {
		t.Errorf("members %v", first.Members)
	}
	if peers := first.Peers(stays.id); len(peers) != 1 || peers[0].ID != goes.id ||
		peers[0].Address != "127.0.0.1:2" || !peers[0].Retiring() {
		t.Errorf("peers %v", peers)
	}
	m, _ := first.ByID(stays.id)
	if a, ok := m.Interface("main"); !ok || a != "node.example:443" {
		t.Errorf("address %s %v", a, ok)
	}
	if _, ok := m.Interface("other"); ok {
		t.Error("an interface that is not there")
	}
	at := w.change(stays.id, func(row *tables.NodeInfo) {
		row.NodeData = jsondoc.Opaque(`"x"`)
	})
	if l := list(); l == first || l.Since != at.Seqno {
		t.Errorf("since %d, want %d, as a node that joins now sees it", l.Since, at.Seqno)
	} else if m, _ := l.ByID(stays.id); m.Written != at.Seqno {
		t.Errorf("written %d", m.Written)
	}
	w.complete(w.store.Head().Seqno, fakeGroup{})
	if peers := list().Peers(stays.id); len(peers) != 0 {
		t.Errorf("peers %v", peers)
	}
	third := newNode(t, "127.0.0.1:3")
	w.joined(third, true)
	fixture.Equal(t, list().Since, w.store.Head().Seqno, "since")
	w.put(func(tx *kv.Tx) { tx.Map(tables.NodesInfo).Put([]byte("nonsense"), []byte("{")) })
	if l := list(); len(l.Members) != 3 {
		t.Errorf("a row that is none hides others: %v", l.Members)
	}
}

// A seqno can occur twice, with different states.
func TestRosterAfterARollback(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpen)
	r := &Roster{}
	a, b := newNode(t, here), newNode(t, "127.0.0.1:2")
	start := w.store.Head().Seqno
	put := func(n *node, view ledger.View) {
		tx := w.store.Begin()
		defer tx.Release()
		fixture.Check(t, tables.Nodes.Put(tx, n.id,
			tables.NodeInfo{Status: tables.NodeTrusted}))
		w.store.Apply(ledger.TxID{View: view, Seqno: start + 1}, tx.WriteSet())
	}
	put(a, 2)
	w.read(func(tx *kv.Tx) { r.At(tx) })
	w.store.Rollback(start)
	put(b, 3)
	w.read(func(tx *kv.Tx) {
		if l := r.At(tx); len(l.Members) != 1 || l.Members[0].ID != b.key.ID() {
			t.Errorf("members %v", l.Members)
		}
	})
}

func TestProgressIsBounded(t *testing.T) {
	var p Progress
	for i := range maxReports + 5 {
		p.Report(Report{
			NodeID: strings.Repeat("n", i+1), Seqno: ledger.Seqno(i), At: now.Add(time.Duration(i)),
		})
	}
	p.Report(Report{NodeID: strings.Repeat("n", maxReports), Seqno: 1000, At: now})
	list := p.List()
	if len(list) != maxReports || list[0].NodeID != strings.Repeat("n", 6) {
		t.Errorf("%d reports, first %s", len(list), list[0].NodeID)
	}
	fixture.Equal(t, list[maxReports-6].Seqno, 1000, list[maxReports-6])
}
