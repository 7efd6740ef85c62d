package cosigning

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cosign"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
	"concordat/tests/fixture/pki"
)

// group is a group of nodes that share a ledger. A submitted transaction is committed by all at
// once, and signed.
type group struct {
	*testing.T
	mu     sync.Mutex
	nodes  []*member
	seqno  ledger.Seqno
	stated []ledger.Seqno
}

type member struct {
	*Collector
	g             *group
	key           *keys.PrivateKey
	state         *kv.Store
	leads, silent bool
	lies          bool // it knows another ledger
}

func newGroup(t *testing.T, n int, majority, quantum bool) *group {
	g := &group{T: t}
	for range n {
		key := pki.Key(t)
		m := &member{g: g, key: key, state: memory.Store(t)}
		m.Collector = New(Config{
			Majority: majority, MLDSA: quantum, Register: &cosign.Register{}, Key: key,
			Random: rand.Reader,
			Log:    fixture.Quiet, Broadcast: m.broadcast, Submit: g.submit,
		})
		m.RegisterHooks(m.state, func(s ledger.Seqno) {
			if m == g.nodes[0] {
				g.stated = append(g.stated, s)
			}
		})
		g.nodes = append(g.nodes, m)
	}
	g.nodes[0].leads = true
	g.write(func(tx *kv.Tx) {
		for _, m := range g.nodes {
			fixture.NoError(t,
				tables.Nodes.Put(tx, m.key.ID(), tables.NodeInfo{Status: tables.NodeTrusted}))
		}
	})
	return g
}

// CanReplicate, Begin and WaitCommitted implement Ledger.
func (m *member) CanReplicate() bool { return m.leads }
func (m *member) Begin() *kv.Tx      { return m.state.Begin() }
func (m *member) WaitCommitted(context.Context, ledger.TxID) error {
	return nil
}

func (m *member) broadcast(ctx context.Context, q RequestKind, request []byte,
	f func([]byte)) (silent int) {
	for _, other := range m.g.nodes {
		if other == m {
			continue
		}
		if other.silent {
			silent++
			continue
		}
		if q == RequestSeed {
			f(other.Seed())
			continue
		}
		response, err := other.HandleSignRequest(ctx, request)
		if err != nil {
			silent++
			continue
		}
		f(response)
	}
	return silent
}

func (g *group) submit(tx *kv.Tx) (ledger.TxID, error) {
	defer tx.Release()
	return g.commit(tx.WriteSet()), nil
}

func (g *group) write(f func(*kv.Tx)) ledger.TxID {
	tx := g.nodes[0].state.Begin()
	defer tx.Release()
	f(tx)
	return g.commit(tx.WriteSet())
}

func (g *group) put(value string) {
	g.write(func(tx *kv.Tx) { tx.Map("public:a").Put([]byte("k"), []byte(value)) })
}

// commit commits a transaction and the signature over it, on every node.
func (g *group) commit(ws ledger.WriteSet) ledger.TxID {
	g.mu.Lock()
	defer g.mu.Unlock()
	id, signature := ledger.TxID{View: 2, Seqno: g.seqno + 1},
		ledger.TxID{View: 2, Seqno: g.seqno + 2}
	g.seqno += 2
	for _, m := range g.nodes {
		root := ledger.Digest{byte(signature.Seqno)}
		if m.lies {
			root[1] = 1
		}
		row := &receipt.NodeSignature{Cert: "c", NodeID: "n", Root: root, TxID: signature}
		m.state.Apply(id, ws)
		m.state.Apply(signature, ledger.WriteSet{{
			Name: receipt.SignaturesTable, Writes: []ledger.Write{{
				Key: tables.Z8, Value: row.Marshal(),
			}},
		}})
		m.state.Commit(signature.Seqno)
	}
	return id
}

func (g *group) step(m *member) (busy bool) {
	g.Helper()
	return fixture.Must(m.runRound(g.Context(), m))(g)
}

func (g *group) anchors() *cosign.Anchors {
	g.Helper()
	tx := g.nodes[0].Begin()
	defer tx.Release()
	return fixture.Must(Anchors(tx))(g)
}

// newest returns the last statement, nil if there is none.
func (g *group) newest() *cosign.Signed {
	g.Helper()
	return fixture.Must(latestStatement(g.nodes[0]))(g)
}

func TestRootsOfNodesThatHaveLeftHoldNothingUp(t *testing.T) {
	g := newGroup(t, 5, true, true)
	first := g.nodes[0]
	g.step(first)
	before := g.newest()
	for _, m := range g.nodes[2:] {
		m.silent = true
	}
	g.put("while most are only silent")
	fixture.Fails(t, fixture.Err(first.runRound(t.Context(), first)), cosign.ErrRefused)

	g.write(func(tx *kv.Tx) {
		for _, m := range g.nodes[2:] {
			tx.Map(tables.NodesInfo).Delete([]byte(m.key.ID()))
		}
	})
	g.put("after they have left")
	g.step(first)
	fixture.Equal(t, g.newest().Last(), before.Last())
	g.step(first)
	a, s := g.anchors(), g.newest()
	fixture.Equal(t, len(s.Nodes), 2)
	fixture.Check(t, errors.Join(a.Majority(s), a.Quantum(s)))
	fixture.Equal(t, g.step(first), false)
}

func TestAMajoritySigns(t *testing.T) {
	g := newGroup(t, 3, true, true)
	first := g.nodes[0]
	if !g.step(first) || g.step(first) {
		t.Fatal("there is not one round")
	}
	a, s := g.anchors(), g.newest()
	if err := errors.Join(a.Majority(s), a.Quantum(s)); err != nil || len(s.Signatures) < 2 {
		t.Fatalf("%d signatures, %v", len(s.Signatures), err)
	}
	// One of three does not answer: two are enough. If another one lies too, there is no majority,
	// and nothing is written.
	g.nodes[1].silent = true
	g.put("v")
	g.step(first)
	if got := g.newest(); got.Last() == s.Last() || a.Majority(got) != nil {
		t.Fatalf("with two nodes: %v after %v", got.Last(), s.Last())
	}
	g.nodes[2].lies = true
	g.put("w")
	before := g.seqno
	if _, err := first.runRound(t.Context(), first); !errors.Is(err, cosign.ErrRefused) ||
		g.seqno != before {
		t.Fatalf("without a majority: %v", err)
	}
	if len(g.stated) != 2 {
		t.Fatalf("statements at %v", g.stated)
	}
}

// TestTheLastStatementOfAGroupIsKept: it is kept beside the first one. So nodes that left prove
// nothing about a time without co-signatures.
func TestTheLastStatementOfAGroupIsKept(t *testing.T) {
	g := newGroup(t, 3, true, false)
	var three []*cosign.Signed // statements
	for range 3 {
		g.step(g.nodes[0])
		three = append(three, g.newest())
		g.put("v")
	}
	g.step(g.nodes[0])
	three = append(three, g.newest())
	g.write(func(tx *kv.Tx) {
		fixture.NoError(t,
			tables.Nodes.Put(tx, g.nodes[2].key.ID(), tables.NodeInfo{Status: tables.NodeRetired}))
	})
	g.step(g.nodes[0])
	if len(g.newest().Nodes) == 3 { // the last signature at which the third node was trusted
		three = append(three, g.newest())
		g.put("w")
		g.step(g.nodes[0])
	}
	a := g.anchors()
	if len(a.Handovers) != 3 || a.Handovers[0].First() != three[0].First() ||
		a.Handovers[1].First() != three[len(three)-1].First() || len(a.Handovers[2].Nodes) != 2 {
		t.Fatalf("the anchors have %d statements: %+v", len(a.Handovers), a.Handovers)
	}
	fixture.NoError(t, a.Follows(&cosign.Anchors{Handovers: a.Handovers[:1]}))
}

// Every node has the ML-DSA key. A new one is made only when all nodes that had it are gone.
func TestTheKeyOutlivesItsMaker(t *testing.T) {
	g := newGroup(t, 3, false, true)
	g.step(g.nodes[0])
	key := g.anchors().MLDSA.ID()
	g.step(g.nodes[1])
	g.nodes[0].leads, g.nodes[0].silent, g.nodes[2].leads = false, true, true
	g.put("v")
	g.step(g.nodes[2])
	if a := g.anchors(); a.MLDSA.ID() != key || a.Quantum(g.newest()) != nil {
		t.Fatal("the next primary signs with another key")
	}
	late := g.nodes[2]
	late.mldsaKey.Store(nil)
	g.nodes[1].mldsaKey.Store(nil)
	if _, err := late.runRound(t.Context(), late); !errors.Is(err, errPeersUnreachable) {
		t.Fatalf("while a node that may have the key is silent: %v", err)
	}
	g.nodes[0].silent = false
	g.nodes[0].mldsaKey.Store(nil)
	g.step(late)
	if g.anchors().MLDSA.ID() == key {
		t.Fatal("the key is one that nobody has")
	}
}

func TestDisabledWritesNothing(t *testing.T) {
	g := newGroup(t, 2, false, false)
	if g.step(g.nodes[0]) || g.newest() != nil || g.seqno != 2 {
		t.Fatal("something was written")
	}
	tx := g.nodes[0].Begin()
	defer tx.Release()
	if a, err := Anchors(tx); a != nil || err != nil {
		t.Fatalf("%v, %v", a, err)
	}
}

// A backup learns of a commit later than the primary.
func TestSigningWaitsForCommit(t *testing.T) {
	g := newGroup(t, 2, true, false)
	s := &cosign.Signed{Statement: cosign.Statement{Roots: []cosign.Root{{ID: ledger.TxID{
		View: 2, Seqno: 4,
	}, Root: ledger.Digest{4}}}}}
	due, _ := g.nodes[0].cfg.Register.NextStatement()
	s.Nodes = due.Nodes
	request := fixture.Must(s.MarshalJSON())(t)
	timer := time.AfterFunc(30*time.Millisecond, func() { g.commit(nil) })
	defer timer.Stop()
	fixture.Must(g.nodes[1].HandleSignRequest(t.Context(), request))(t)
	if _, err := g.nodes[1].HandleSignRequest(t.Context(), []byte("{}")); !errors.Is(err,
		cosign.ErrMalformed) {
		t.Fatalf("nonsense: %v", err)
	}
}
