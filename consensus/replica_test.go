package consensus_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"concordat/consensus"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// signer signs like a node, with two keys on P-384.
type signer struct {
	node, service *ecdsa.PrivateKey
	err           error
}

func newSigner(t testing.TB) *signer {
	t.Helper()
	key := func() *ecdsa.PrivateKey {
		return fixture.Must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader))(t)
	}
	return &signer{node: key(), service: key()}
}

func (s *signer) SignNode(root ledger.Digest,
	id ledger.TxID) (consensus.NodeSignature, error) {
	der, err := ecdsa.SignASN1(rand.Reader, s.node, root[:])
	return consensus.NodeSignature{NodeID: "n0", CertPEM: "cert", DER: der}, errors.Join(err, s.err)
}

func (s *signer) SignService(root ledger.Digest, id ledger.TxID) ([]byte, error) {
	return ecdsa.SignASN1(rand.Reader, s.service, root[:])
}

// node is a replica over a store in memory and a ledger in a temporary directory.
type node struct {
	*consensus.Replica
	store *kv.Store
	chain *secret.Chain
	dir   string
}

func newNode(t testing.TB) *node {
	key := fixture.Must(secret.FromBytes(bytes.Repeat([]byte{7}, secret.Size)))(t)
	n := &node{store: kv.NewMemory(), chain: &secret.Chain{}, dir: t.TempDir()}
	n.store.Start()
	fixture.Check(t, n.chain.Add(1, key, nil))
	return n
}

func start(t testing.TB, change func(*consensus.Config)) *node {
	t.Helper()
	n := newNode(t)
	cfg := consensus.Config{Dir: n.dir, Store: n.store, Secrets: n.chain, Signer: newSigner(t)}
	cfg.OnFatal = func(err error) { t.Errorf("fatal: %v", err) }
	if change != nil {
		change(&cfg)
	}
	n.Replica = fixture.Must(consensus.Start(cfg))(t)
	t.Cleanup(func() {
		_ = n.Stop(timeoutContext(t, 10*time.Second))
		fixture.NoError(t, n.store.Close())
	})
	return n
}

// try submits a transaction of one write.
func (n *node) try(name, key, value string, o consensus.SubmitOptions) (ledger.TxID, error) {
	tx := n.Begin()
	tx.Map(name).Put([]byte(key), []byte(value))
	return n.Submit(tx, o)
}

// writeError returns the error of a write.
func (n *node) writeError(name, key, value string) error {
	return fixture.Err(n.try(name, key, value, consensus.SubmitOptions{}))
}

func (n *node) put(t testing.TB, name, key, value string) ledger.TxID {
	t.Helper()
	return fixture.Must(n.try(name, key, value, consensus.SubmitOptions{}))(t)
}

// timeoutContext returns a context that ends after some time. It also works while the test cleans
// up.
func timeoutContext(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

func (n *node) wait(t testing.TB, id ledger.TxID) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	fixture.Check(t, n.WaitCommitted(ctx, id), id)
}

func TestFirstTransactionsOfAService(t *testing.T) {
	n := start(t, nil)
	if !n.CanReplicate() || n.View() != 2 || n.Role() != "Leader" || !n.Committed().IsZero() {
		t.Fatalf("after start: view %d, role %s, committed %v", n.View(), n.Role(), n.Committed())
	}
	id := n.put(t, "public:m", "k", "v")
	if id.String() != "2.1" {
		t.Fatalf("the first transaction is %v", id)
	}
	n.wait(t, id)
	fixture.Equal(t, n.Committed().String(), "2.2", "committed")
	fixture.Equal(t, fmt.Sprint(n.ViewHistory()), "[1 1]", "view history")
	for id, want := range map[ledger.TxID]string{
		{View: 2, Seqno: 1}: "Committed", {View: 2, Seqno: 2}: "Committed",
		{View: 1, Seqno: 1}: "Invalid",
		{View: 3, Seqno: 2}: "Invalid", {View: 2, Seqno: 3}: "Unknown",
		{View: 1, Seqno: 9}: "Invalid",
	} {
		fixture.Equal(t, n.TxStatus(id), want, id)
	}
}

func TestManySubmitters(t *testing.T) {
	n := start(t, func(c *consensus.Config) { c.ChunkSize = 20 << 10 })
	var last struct {
		sync.Mutex
		id ledger.TxID
	}
	var wg sync.WaitGroup
	for g := range 8 {
		wg.Go(func() {
			for i := range 200 {
				id := n.put(t, "m", fmt.Sprint(g, i), "value")
				if i%50 == 0 {
					n.wait(t, id)
				}
				last.Lock()
				if id.Seqno > last.id.Seqno {
					last.id = id
				}
				last.Unlock()
			}
		})
	}
	wg.Wait()
	n.wait(t, last.id)
	fixture.Check(t, n.Stop(context.Background()))
	d := fixture.Must(chunk.OpenDir(n.dir))(t)
	if d.Last() < last.id.Seqno || len(d.Chunks()) < 3 {
		t.Errorf("the ledger ends with %d in %d chunks", d.Last(), len(d.Chunks()))
	}
}

// A client that waits for a transaction, or asks for its status, gets a signature without a token
// and without waiting for a time: the clock stands still here.
func TestWaitingClientNeedsNoToken(t *testing.T) {
	n := start(t, func(c *consensus.Config) {
		c.SigBurst, c.Now = 1, func() time.Duration { return 0 }
	})
	committed := make(chan ledger.TxID, 10)
	n.OnCommit(func(to ledger.TxID) { committed <- to })
	n.put(t, "m", "k", "takes the token")
	<-committed
	id := n.put(t, "m", "k", "v")
	fixture.Equal(t, n.TxStatus(id), "Pending", id, "before anybody asked for it")
	if to := <-committed; to.Seqno < id.Seqno {
		t.Errorf("%v is committed, and %v was asked for", to, id)
	}
	n.wait(t, n.put(t, "m", "k", "w"))
}

// meter records what a replica reports.
type meter struct{ commits, waited, bytes, syncs, primaries atomic.Int64 }

func (m *meter) Committed(after time.Duration) { m.commits.Add(1); m.waited.Add(int64(after)) }
func (m *meter) Persisted(bytes int, _ time.Duration) {
	m.syncs.Add(1)
	m.bytes.Add(int64(bytes))
}
func (m *meter) PrimaryChanged() { m.primaries.Add(1) }

func TestReplicaIsMeasured(t *testing.T) {
	var m meter
	var now atomic.Int64 // each reading is a second after the last one
	n := start(t, func(c *consensus.Config) {
		c.Meter = &m
		c.Now = func() time.Duration { return time.Duration(now.Add(1)) * time.Second }
	})
	const value = "a value that the disk must keep"
	for i := range int64(3) {
		n.wait(t, n.put(t, "m", "k", value))
		if got := m.commits.Load(); got < 1 || got > i+1 {
			t.Errorf("%d commits are measured after %d transactions", got, i+1)
		}
	}
	if got := time.Duration(m.waited.Load()); got < time.Duration(m.commits.Load())*time.Second {
		t.Errorf("%d commits took %v", m.commits.Load(), got)
	}
	if got := m.bytes.Load(); got < 3*int64(len(value)) || m.syncs.Load() == 0 {
		t.Errorf("%d bytes are on the disk after %d syncs", got, m.syncs.Load())
	}
	fixture.Equal(t, m.primaries.Load(), 1, "primaries")
}
