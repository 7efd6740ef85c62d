package consensus_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"concordat/consensus"
	"concordat/consensus/core"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// nodesTable has the voters in these tests: eight bytes of raft id, and "yes" or "no".
const nodesTable = "public:nodes"

func changes(ws ledger.WriteSet) (list []consensus.NodeChange) {
	for _, w := range ws {
		if w.Name != nodesTable {
			continue
		}
		for _, row := range w.Writes {
			list = append(list, consensus.NodeChange{
				ID: binary.BigEndian.Uint64(row.Key), Voter: string(row.Value) == "yes",
			})
		}
	}
	return list
}

// cluster is a group of replicas over one network.
type cluster struct {
	t       testing.TB
	net     *network
	service *ecdsa.PrivateKey
	keys    sync.Map // node id in signatures -> *ecdsa.PublicKey
	tune    func(id uint64, c *consensus.Config)

	// Only the test's goroutine changes nodes. Those of load read it in primary, under the lock.
	mu    sync.Mutex
	nodes []*member
}

type member struct {
	*node
	id      uint64
	c       *cluster
	fatal   chan error
	stopped atomic.Bool
}

type memberSigner struct {
	*signer
	name string
}

func (s memberSigner) SignNode(root ledger.Digest,
	id ledger.TxID) (consensus.NodeSignature, error) {
	sig, err := s.signer.SignNode(root, id)
	sig.NodeID = s.name
	return sig, err
}

// Verify implements consensus.Verifier.
func (c *cluster) Verify(id ledger.TxID, root ledger.Digest, writes ledger.WriteSet) error {
	var row struct {
		Node string
		Sig  []byte
	}
	var cose string
	for _, w := range writes {
		var err error
		switch w.Name {
		case core.SignaturesTable:
			err = json.Unmarshal(w.Writes[0].Value, &row)
		case core.CoseSignaturesTable:
			err = json.Unmarshal(w.Writes[0].Value, &cose)
		}
		if err != nil {
			return err
		}
	}
	key, ok := c.keys.Load(row.Node)
	if !ok || !ecdsa.VerifyASN1(key.(*ecdsa.PublicKey), root[:], row.Sig) {
		return fmt.Errorf("the signature of node %q at %v is wrong", row.Node, id)
	}
	b, err := base64.StdEncoding.DecodeString(cose)
	if err != nil || !ecdsa.VerifyASN1(&c.service.PublicKey, root[:], b) {
		return fmt.Errorf("the service's signature at %v is wrong", id)
	}
	return nil
}

// newCluster starts n replicas: one founds the service, and the others join.
func newCluster(t testing.TB, n int, tune func(id uint64, c *consensus.Config)) *cluster {
	t.Helper()
	c := &cluster{t: t, net: newNetwork(t), service: newSigner(t).service, tune: tune}
	c.start(1, nil)
	c.nodes[0].put(t, nodesTable, rowKey(1), "yes")
	for range n - 1 {
		c.join()
	}
	return c
}

func rowKey(id uint64) string { return string(binary.BigEndian.AppendUint64(nil, id)) }

// start starts a replica. If it joins, prepare fills its ledger and state.
func (c *cluster) start(id uint64, prepare func(*member, *consensus.Config)) *member {
	t := c.t
	t.Helper()
	m := &member{node: newNode(t), id: id, c: c, fatal: make(chan error, 1)}
	s := newSigner(t)
	s.service = c.service
	name := fmt.Sprintf("n%d", id)
	c.keys.Store(name, &s.node.PublicKey)
	cfg := consensus.Config{
		ID: id, Dir: m.dir, Store: m.store, Secrets: m.chain,
		Signer: memberSigner{s, name}, ChunkSize: 20_000,
		Transport: testTransport{c.net, id}, Verifier: c, Nodes: changes,
		OnFatal: func(err error) { m.fatal <- err },
	}
	if c.tune != nil {
		c.tune(id, &cfg)
	}
	if prepare != nil {
		prepare(m, &cfg)
	}
	m.Replica = fixture.Must(consensus.Start(cfg))(t)
	c.mu.Lock()
	c.nodes = append(c.nodes, m)
	c.mu.Unlock()
	c.net.add(id, m.Replica)
	t.Cleanup(m.stop)
	return m
}

// stop ends a replica, once.
func (m *member) stop() {
	if m.stopped.Swap(true) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_ = m.Stop(ctx)
	fixture.NoError(m.c.t, m.store.Close())
	select {
	case err := <-m.fatal:
		m.c.t.Errorf("node %d: %v", m.id, err)
	default:
	}
}

// join adds one more replica. It gets its vote first, then starts at a point that the primary calls
// committed.
func (c *cluster) join() *member {
	c.t.Helper()
	id := uint64(len(c.nodes)) + 1
	leader := c.vote(id, "yes")
	return c.start(id, func(m *member, cfg *consensus.Config) { m.copyCommitted(leader, cfg) })
}

// vote gives or removes a vote, and returns the primary that has applied the change.
func (c *cluster) vote(id uint64, value string) *member {
	c.t.Helper()
	c.submit(nodesTable, rowKey(id), value)
	var leader *member
	c.waitUntil("the change of the group is applied", func() bool {
		leader = c.primary()
		return leader != nil && leader.Group().Has(id) == (value == "yes") &&
			!(value == "no" && leader.Group().Joint())
	})
	return leader
}

// copyCommitted fills a new node's ledger and state with another one's committed entries, and
// checks each byte.
func (m *member) copyCommitted(from *member, cfg *consensus.Config) {
	t := m.c.t
	t.Helper()
	d, ok := from.Descriptor()
	if !ok {
		t.Fatal("the primary has no point to enter at")
	}
	sent := d.Marshal()
	d = fixture.Must(prefix.ParseDescriptor(sent))(t)
	files := fixture.Must(chunk.Open(m.dir, chunk.Options{FS: cfg.FS}))(t)
	p := prefix.New(core.Origin{}, chainSecrets{m.chain}, 0, d.ViewAt)
	var segment []byte
	for next := ledger.Seqno(1); next <= d.Last.Seqno; {
		raw, after, err := from.ReadRange(next, next, 1)
		fixture.Check(t, err)
		x := fixture.Must(p.VerifyNext(raw))(t)
		m.store.Apply(x.Entry.ID(), x.Writes)
		if segment = append(segment, raw...); x.Signature {
			fixture.Check(t, errors.Join(files.Append(segment), files.Commit(x.Entry.Seqno)))
			m.store.Commit(x.Entry.Seqno)
			segment = nil
		}
		next = after
	}
	cfg.Origin = p.Origin()
	cfg.Origin.Index, cfg.Origin.Term, cfg.Origin.Group = d.Index, d.Term, d.Group
	cfg.Ledger = files
}

// chainSecrets makes a chain usable for NewPrefix.
type chainSecrets struct{ *secret.Chain }

func (s chainSecrets) At(n ledger.Seqno) (core.Secret, bool) { return s.Chain.At(n) }

func (chainSecrets) Announced(ledger.TxID, ledger.WriteSet) (core.Secret, bool) {
	return nil, false
}

// primary returns the live node that accepts transactions in the highest view, nil for none.
func (c *cluster) primary() (p *member) {
	c.mu.Lock()
	nodes := c.nodes
	c.mu.Unlock()
	for _, m := range nodes {
		if !m.stopped.Load() && m.CanReplicate() && (p == nil || m.View() > p.View()) {
			p = m
		}
	}
	return p
}

// waitUntil waits for a condition that the cluster reaches by itself. Inside a bubble this takes no
// real time.
func (c *cluster) waitUntil(what string, holds func() bool) {
	c.t.Helper()
	for range 3000 {
		if holds() {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	for _, m := range c.nodes {
		if !m.stopped.Load() {
			c.t.Logf("node %d: %s in view %d, leader %d, committed %v of %v, group %v", m.id,
				m.Role(), m.View(), m.Leader(), m.Committed(), m.Last(), m.Group())
		}
	}
	c.t.Fatalf("in vain: %s", what)
}

// submit submits one transaction to the primary.
func (c *cluster) submit(table, key, value string) (id ledger.TxID) {
	c.t.Helper()
	return c.submitWith(table, key, value, consensus.SubmitOptions{})
}

func (c *cluster) submitWith(table, key, value string, o consensus.SubmitOptions) (id ledger.TxID) {
	c.t.Helper()
	var err error
	c.waitUntil("a transaction is taken", func() bool {
		p := c.primary()
		if p == nil {
			return false
		}
		id, err = p.try(table, key, value, o)
		return err == nil
	})
	return id
}

// write submits n transactions to the primary, and waits for the last one's commit.
func (c *cluster) write(n int) (last ledger.TxID) {
	c.t.Helper()
	for range 100 {
		for i := range n {
			last = c.submit("m", fmt.Sprint(i), "value")
		}
		if p := c.primary(); p != nil && c.committed(p, last) == nil {
			return last
		}
	}
	c.t.Fatal("nothing is committed")
	return last
}

func (c *cluster) committed(m *member, id ledger.TxID) error {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	return m.WaitCommitted(ctx, id)
}

// expectAgreement waits until every live node has committed the same, stops them all, and compares
// their files.
func (c *cluster) expectAgreement() {
	c.t.Helper()
	c.submitWith("m", "end of a chunk", "", consensus.SubmitOptions{ForceChunk: true})
	c.write(1)
	c.waitUntil("all nodes have the same", func() bool {
		p := c.primary()
		if p == nil || p.Committed() != p.Last() || p.Group().Joint() {
			return false
		}
		for _, m := range c.nodes {
			if !m.stopped.Load() && p.Group().Has(m.id) && m.Committed() != p.Committed() {
				return false
			}
		}
		return true
	})
	for _, m := range c.nodes {
		m.stop()
	}
	c.compare()
}

// compare checks that the committed files of all nodes are the same, byte for byte.
func (c *cluster) compare() {
	c.t.Helper()
	files := map[string][]byte{}
	for _, m := range c.nodes {
		names, err := filepath.Glob(filepath.Join(m.dir, "*.committed"))
		if err != nil || len(names) == 0 {
			c.t.Errorf("node %d has no committed file: %v", m.id, err)
		}
		for _, name := range names {
			b := fixture.File(c.t, name)
			base := filepath.Base(name)
			if known, ok := files[base]; !ok {
				files[base] = b
			} else if !bytes.Equal(known, b) {
				c.t.Errorf("%s of node %d differs from the one of another node", base, m.id)
			}
		}
	}
	if len(files) == 0 {
		c.t.Error("there is nothing to compare")
	}
	c.compareEntries()
}

// compareEntries checks that each committed ledger is a prefix of the longer ones.
func (c *cluster) compareEntries() {
	c.t.Helper()
	known := map[ledger.Seqno][]byte{}
	for _, m := range c.nodes {
		d := fixture.Must(chunk.OpenDir(m.dir))(c.t)
		for s := ledger.Seqno(1); s <= m.Committed().Seqno; s++ {
			raw, err := d.ReadEntry(s)
			if err != nil {
				c.t.Errorf("node %d: entry %d: %v", m.id, s, err)
				break
			}
			if other, ok := known[s]; !ok {
				known[s] = raw
			} else if !bytes.Equal(other, raw) {
				c.t.Errorf("entry %d of node %d differs", s, m.id)
			}
		}
	}
}

// value reads the state of one node.
func (m *member) value(table, key string) string {
	tx := m.Begin()
	defer tx.Release()
	v, _ := tx.Map(table).Get([]byte(key))
	return string(v)
}

// mustFail waits until a node stops itself, and checks the reason.
func (m *member) mustFail(want ...string) {
	t := m.c.t
	t.Helper()
	select {
	case err := <-m.fatal:
		fixture.Contains(t, err.Error(), want...)
	case <-time.After(time.Minute):
		t.Fatalf("node %d goes on", m.id)
	}
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b)
	return b
}

// follower returns the last node that is not the primary.
func (c *cluster) follower() (f *member) {
	for _, m := range c.nodes {
		if m != c.primary() {
			f = m
		}
	}
	return f
}

// waitForSuccessor waits until another node leads.
func (c *cluster) waitForSuccessor(old *member) {
	c.t.Helper()
	c.waitUntil("another node leads", func() bool { p := c.primary(); return p != nil && p != old })
}
