//go:build integration

package powercut

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/soak"
	"concordat/tests/service"
)

// The application keeps values in a private table.
const (
	endpoints = `{"endpoints": {
	"/values/{key}": {"put": {"js_module": "m.js", "js_function": "put", "mode": "readwrite",
		"forwarding_required": "always", "authn_policies": ["no_auth"], "openapi": {}}},
	"/values": {"get": {"js_module": "m.js", "js_function": "list", "mode": "readonly",
		"forwarding_required": "never", "authn_policies": ["no_auth"], "openapi": {}}}}}`
	module = `
const values = () => ccf.kv["values"];
export function put(request) {
  values().set(ccf.strToBuf(request.params.key), request.body.arrayBuffer());
  return {};
}
export function list() {
  const body = {};
  values().forEach((value, key) => { body[ccf.bufToStr(key)] = ccf.bufToStr(value); });
  return { body };
}`
)

const (
	writersPerNode = 2
	failureDelay   = 300 * time.Millisecond
)

// writeInterval returns the pause of each writer. Three nodes and three followers sign or verify
// each commit, which is most of the processor time of these tests.
func writeInterval() time.Duration {
	return soak.Choose(400*time.Millisecond, 100*time.Millisecond)
}

// load has clients that write through all power cuts, each key once.
type load struct {
	stop func()

	mu        sync.Mutex
	committed map[string]string // the writes that a node reported committed
	counts    []int             // of those, by node
	newest    ledger.TxID
}

func startLoad(t *testing.T, clients []*client.Client) *load {
	l := &load{committed: map[string]string{}, counts: make([]int, len(clients))}
	l.stop = fixture.Background(t, func(ctx context.Context) {
		var writers sync.WaitGroup
		for i := range writersPerNode * len(clients) {
			node := i % len(clients)
			writers.Go(func() { l.write(ctx, clients[node], node, i) })
		}
		writers.Wait()
	})
	return l
}

func (l *load) write(ctx context.Context, c *client.Client, node, writer int) {
	for n := 0; retry.Sleep(ctx, writeInterval()) == nil; n++ {
		key, value := fmt.Sprintf("%d-%d", writer, n), fmt.Sprintf("value %d of %d", n, writer)
		id, err := service.SendCommitted(ctx, c, http.MethodPut, "/app/values/"+key, value)
		if err != nil {
			_ = retry.Sleep(ctx, failureDelay) // the loop checks ctx
			continue                           // the value may be there or not
		}
		l.mu.Lock()
		l.committed[key] = value
		if l.counts[node]++; id.Seqno > l.newest.Seqno {
			l.newest = id
		}
		l.mu.Unlock()
	}
}

// waitCommits waits until each node has reported further commits, and returns the newest.
func (l *load) waitCommits(t *testing.T) ledger.TxID {
	t.Helper()
	_, newest := l.waitCommitsAt(t, len(l.counts))
	return newest
}

// waitCommitsAt waits for only so many nodes, and returns them too.
func (l *load) waitCommitsAt(t *testing.T, wanted int) (nodes []int, newest ledger.TxID) {
	t.Helper()
	l.mu.Lock()
	before := slices.Clone(l.counts)
	l.mu.Unlock()
	service.RetryUntil(t, fmt.Sprintf("commits at %d nodes", wanted), func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		nodes, newest = nil, l.newest
		for node, count := range l.counts {
			if count >= before[node]+2*writersPerNode { // more than were under way
				nodes = append(nodes, node)
			}
		}
		if len(nodes) < wanted {
			return fmt.Errorf("only the nodes %v report some", nodes)
		}
		return nil
	})
	return nodes, newest
}

// checkValues demands of each node all that was reported committed. It returns how much that is,
// and a later commit.
func (l *load) checkValues(t *testing.T, clients []*client.Client) (int, ledger.TxID) {
	t.Helper()
	return l.checkValuesAt(t, clients, len(clients))
}

// checkValuesAt demands that only of the first so many nodes that commit.
func (l *load) checkValuesAt(t *testing.T, clients []*client.Client,
	wanted int) (int, ledger.TxID) {
	t.Helper()
	l.mu.Lock()
	committed := maps.Clone(l.committed)
	l.mu.Unlock()
	// A node that reports a later commit has applied these.
	nodes, later := l.waitCommitsAt(t, wanted)
	for _, node := range nodes {
		var values map[string]string
		fixture.Check(t, clients[node].GetJSON(t.Context(), "/app/values", &values))
		for key, want := range committed {
			if values[key] != want {
				t.Fatalf("node %d has %q for %s, and %q was committed", node, values[key], key, want)
			}
		}
	}
	return len(committed), later
}
