package service

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
)

// Put commits a value of the register application, and returns its transaction.
func (s *Service) Put(n *sandbox.Node, key, value string) ledger.TxID {
	s.Helper()
	id := fixture.Must(s.TryPut(context.Background(), n, key, value))(s, "writing", key, "at node",
		n.Index)
	return id
}

// TryPut does the same once, at a node that may be gone. Any goroutine may call it.
func (s *Service) TryPut(ctx context.Context, n *sandbox.Node, key, value string) (ledger.TxID,
	error) {
	c, err := s.Cluster.Client(n)
	if err != nil {
		return ledger.TxID{}, err
	}
	defer c.Close()
	id, err := SendCommitted(ctx, c, http.MethodPut, "/app/register/"+key, value)
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.written[key] = value
	}
	return id, err
}

// SendCommitted sends text and waits until its transaction is committed.
func SendCommitted(ctx context.Context, c *client.Client, method, path, body string) (ledger.TxID,
	error) {
	a, err := c.Do(ctx, method, path,
		http.Header{"Content-Type": {"text/plain"}, "X-Concordat-Wait": {"committed"}},
		[]byte(body))
	if err == nil {
		err = a.Err()
	}
	if err != nil {
		return ledger.TxID{}, err
	}
	return a.TxID(), nil
}

// Write commits new values of the register application at a node.
func (s *Service) Write(n *sandbox.Node, count int) {
	s.Helper()
	for range count {
		i := len(s.written)
		s.Put(n, fmt.Sprintf("k%d", i), fmt.Sprintf("value %d from node %d", i, n.Index))
	}
}

// ReadAll checks every committed value at every running node, and returns how many there are. A
// backup may learn of a commit a little later.
func (s *Service) ReadAll() int {
	s.Helper()
	for _, n := range s.Nodes() {
		c := s.Client(n)
		for key, want := range s.written {
			RetryUntil(s, fmt.Sprintf("reading %s at node %d", key, n.Index), func() error {
				a, err := c.Do(context.Background(), http.MethodGet, "/app/register/"+key, nil, nil)
				if err == nil && string(a.Body) != want {
					err = fmt.Errorf("it is %d %q, want %q", a.Status, a.Body, want)
				}
				return err
			})
		}
		c.Close()
	}
	return len(s.written)
}

// CompareLedgerFiles compares the complete ledger files of nodes by name. There must be some.
func CompareLedgerFiles(t testing.TB, nodes []*sandbox.Node) {
	t.Helper()
	first, shared := map[string][]byte{}, 0
	for _, n := range nodes {
		for _, path := range fixture.Find(t, testcluster.LedgerDir(n), "*.committed") {
			b, name := fixture.File(t, path), filepath.Base(path)
			if other, ok := first[name]; ok {
				if shared++; !bytes.Equal(other, b) {
					t.Errorf("%s of node %d differs from another node's", name, n.Index)
				}
			}
			first[name] = b
		}
	}
	if shared == 0 && len(nodes) > 1 {
		t.Error("no ledger file is on two nodes: nothing was compared")
	}
	t.Logf("%d ledger files, %d comparisons", len(first), shared)
}
