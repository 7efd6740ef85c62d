// Package workload runs clients that write, swap and read registers at all nodes of a service at
// once, whatever happens to the nodes, and records their responses.
package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/robustness/oplog"
	"concordat/tests/robustness/testcluster"
)

// Timeouts of one request, and of polling the outcome of a write before its client continues. Open
// outcomes are polled again at the end.
const (
	requestTimeout = 3 * time.Second
	outcomeTimeout = 2 * time.Second
	pollInterval   = 10 * time.Millisecond
)

// Clients write to the registers k0, k1 and so on.
type Clients struct {
	Cluster  *testcluster.Cluster
	Recorder *oplog.Recorder
	Seed     uint64
	Count    int
	Waiting  int  // further clients, who wait for the commit
	Entries  bool // the application is the built-in ledger; Count must be 0
	Keys     int
	Delay    time.Duration // between the operations of a client

	cert, user, key []byte
	stop            context.CancelFunc
	workers         int
	running         sync.WaitGroup
	mu              sync.Mutex // guards undecided
	undecided       []oplog.Op
}

// Start lets the clients run until Stop.
func (c *Clients) Start(ctx context.Context) error {
	for name, to := range map[string]*[]byte{
		"service_cert.pem": &c.cert, "user0_cert.pem": &c.user, "user0_privk.pem": &c.key,
	} {
		b, err := os.ReadFile(c.Cluster.File(name))
		if err != nil {
			return err
		}
		*to = b
	}
	ctx, c.stop = context.WithCancel(ctx)
	use := (*worker).useRegisters
	if c.Entries {
		use = (*worker).useEntries
	}
	for range c.Count {
		w := c.newWorker("")
		c.running.Go(func() { w.run(ctx, (*worker).useAndPoll) }) // ends with ctx
	}
	for range c.Waiting {
		w := c.newWorker(clientWait)
		c.running.Go(func() { w.run(ctx, use) }) // ends with ctx
	}
	return nil
}

func (c *Clients) newWorker(wait string) *worker {
	id := c.workers
	c.workers++
	return &worker{
		all: c, id: id, wait: wait, r: rand.New(rand.NewPCG(c.Seed, uint64(id))),
		clients: map[int]*client.Client{},
	}
}

// Stop ends the clients, after their current requests.
func (c *Clients) Stop() {
	c.stop()
	c.running.Wait()
}

func (c *Clients) newClient(n *sandbox.Node) (*client.Client, error) {
	id, err := client.Identity(c.user, c.key)
	if err != nil {
		return nil, err
	}
	return client.New(client.Options{
		URL: n.URL, ServiceCert: c.cert, Identity: id, Timeout: requestTimeout,
	})
}

// worker is one client. It has a connection to each node.
type worker struct {
	all     *Clients
	id      int
	ops     int
	wait    string // its header x-concordat-wait, "" for none
	r       *rand.Rand
	clients map[int]*client.Client
}

func (w *worker) closeClients() {
	for _, k := range w.clients {
		k.Close()
	}
}

func (w *worker) run(ctx context.Context, operate func(*worker, *sandbox.Node)) {
	defer w.closeClients()
	for ctx.Err() == nil {
		n := w.randomNode()
		if n == nil {
			return
		}
		operate(w, n)
		if w.all.Delay > 0 {
			time.Sleep(time.Duration(w.r.Int64N(2 * int64(w.all.Delay))))
		}
	}
}

// useAndPoll makes a random operation on the registers, as a client who does not wait.
func (w *worker) useAndPoll(n *sandbox.Node) {
	switch w.r.IntN(10) {
	case 0, 1, 2:
		w.writeRegister(n, oplog.Write, http.MethodPut)
	case 3, 4:
		w.writeRegister(n, oplog.Swap, http.MethodPost)
	case 5, 6, 7:
		w.readLatest(n)
	default:
		w.readPlain(n)
	}
}

// randomNode returns any node, in whatever state it is.
func (w *worker) randomNode() *sandbox.Node {
	nodes := w.all.Cluster.Nodes()
	if len(nodes) == 0 {
		return nil
	}
	return nodes[w.r.IntN(len(nodes))]
}

func (w *worker) clientFor(n *sandbox.Node) (*client.Client, error) {
	if k := w.clients[n.Index]; k != nil {
		return k, nil
	}
	k, err := w.all.newClient(n)
	if err == nil {
		w.clients[n.Index] = k
	}
	return k, err
}

func (w *worker) randomKey() string { return fmt.Sprintf("k%d", w.r.IntN(w.all.Keys)) }

// sendRequest sends one request, once. Stopping the clients does not interrupt it.
func (w *worker) sendRequest(n *sandbox.Node, method, path string, header http.Header,
	body string) (*client.Answer, error) {
	k, err := w.clientFor(n)
	if err != nil {
		return nil, err
	}
	a, err := k.Do(context.Background(), method, path, header, []byte(body))
	if err == nil {
		err = a.Err()
	}
	return a, err
}

func (w *worker) writeRegister(n *sandbox.Node, kind oplog.Kind, method string) {
	now := w.all.Recorder.Now
	op := w.newOp(n, kind, w.randomKey())
	a, err := w.sendRequest(n, method, "/app/register/"+op.Key,
		http.Header{"Content-Type": {"text/plain"}}, op.Value)
	if err != nil {
		op.Error = err.Error()
		w.all.Recorder.Add(op)
		return
	}
	op.Answer, op.ID = now(), a.TxID()
	if kind == oplog.Swap {
		op.Got = string(a.Body)
	}
	if op.ID.IsZero() {
		op.Error = "no transaction id"
		w.all.Recorder.Add(op)
		return
	}
	w.pollOutcome(&op, n)
}

// pollOutcome polls until the transaction is decided, at the node that got the request and
// sometimes at others. If that takes too long it leaves the operation to Resolve.
func (w *worker) pollOutcome(op *oplog.Op, n *sandbox.Node) {
	for end := time.Now().Add(outcomeTimeout); time.Now().Before(end); time.Sleep(pollInterval) {
		if w.r.IntN(4) == 0 {
			n = w.randomNode()
		}
		if n == nil {
			break
		}
		k, err := w.clientFor(n)
		if err == nil && w.all.probeOutcome(context.Background(), op, n, k) {
			w.all.Recorder.Add(*op)
			return
		}
	}
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	w.all.undecided = append(w.all.undecided, *op)
}

// probeOutcome fetches the status once, and reports whether it was final.
func (c *Clients) probeOutcome(ctx context.Context, op *oplog.Op, n *sandbox.Node,
	k *client.Client) bool {
	status := c.fetchStatus(ctx, op.ID, n, k)
	switch status {
	case "Committed":
		op.Outcome = oplog.Committed
	case "Invalid":
		op.Outcome = oplog.Invalid
	default:
		return false
	}
	op.Return = c.Recorder.Now()
	return true
}

func (c *Clients) fetchStatus(ctx context.Context, id ledger.TxID, n *sandbox.Node,
	k *client.Client) string {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var s struct{ Status string }
	if k.GetJSON(ctx, "/node/tx?transaction_id="+id.String(), &s) != nil {
		return ""
	}
	c.Recorder.Observe(id, n.Index, s.Status)
	return s.Status
}

func (w *worker) readLatest(n *sandbox.Node) {
	now := w.all.Recorder.Now
	op := w.newOp(n, oplog.ReadLatest, w.randomKey())
	a, err := w.sendRequest(n, http.MethodGet, "/app/register/"+op.Key,
		http.Header{"X-Concordat-Read": {"linearizable"}}, "")
	if err != nil {
		op.Error = err.Error()
	} else {
		op.Answer, op.Got, op.ID, op.Outcome = now(), string(a.Body), a.TxID(), oplog.Answered
	}
	w.all.Recorder.Add(op)
}

// readPlain reads a node's own state, which may be old or may never be committed.
func (w *worker) readPlain(n *sandbox.Node) {
	now := w.all.Recorder.Now
	op := w.newOp(n, oplog.ReadPlain, w.randomKey())
	a, err := w.sendRequest(n, http.MethodGet, "/app/register/"+op.Key, nil, "")
	if err != nil {
		op.Error = err.Error()
		w.all.Recorder.Add(op)
		return
	}
	op.Answer, op.Got, op.ID, op.Outcome = now(), string(a.Body), a.TxID(), oplog.Answered
	if op.ID.IsZero() {
		w.all.Recorder.Add(op)
		return
	}
	w.pollOutcome(&op, n)
}

// Resolve polls a node for all open outcomes, until all are decided or ctx ends. It returns how
// many stay open. Call it after Stop.
func (c *Clients) Resolve(ctx context.Context, n *sandbox.Node) (int, error) {
	k, err := c.newClient(n)
	if err != nil {
		return 0, err
	}
	defer k.Close()
	open := c.undecided
	for len(open) > 0 && ctx.Err() == nil {
		var rest []oplog.Op
		for _, op := range open {
			if c.probeOutcome(ctx, &op, n, k) {
				c.Recorder.Add(op)
			} else {
				rest = append(rest, op)
			}
		}
		if open = rest; len(open) > 0 {
			time.Sleep(pollInterval)
		}
	}
	for _, op := range open {
		c.Recorder.Add(op)
	}
	c.undecided = nil
	return len(open), nil
}
