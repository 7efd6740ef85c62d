//go:build integration

// Package storms tests governance of three real nodes under load. There is a new ledger secret
// every second while clients write and a primary dies, and members vote on the same proposals at
// the same moment through different nodes.
//
// A short part of each storm always runs. `make storms` runs them whole.
package storms

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

var fullLength = flag.Bool("whole", false,
	"a minute of rekeys and a thousand proposals, not just a part")

func TestMain(m *testing.M) { service.Main(m) }

// Timeouts of one request, and of one step of a test on a busy machine.
const (
	requestTimeout = 5 * time.Second
	stepTimeout    = 2 * time.Minute
	pollInterval   = 10 * time.Millisecond
)

const yes = "export function vote (proposal, proposerId) { return true; }"

type testService struct {
	*service.Service
	members []*client.Member
	as      client.Options // of the first user, without an address
}

func startService(t *testing.T, o service.Options) *testService {
	t.Helper()
	o.App = service.Logging
	w := &testService{Service: service.Start(t, o)}
	w.as = client.Options{ServiceCert: w.Cert()}
	w.as.Identity = fixture.Must(client.Identity(w.Read("user0_cert.pem"),
		w.Read("user0_privk.pem")))(t)
	for i := range o.Members {
		w.members = append(w.members, w.Member(i))
	}
	return w
}

// connect returns a client of a node for one user, who soon asks another node if this one does not
// answer. Any goroutine may call it.
func (w *testService) connect(n *sandbox.Node) *client.Client {
	return w.connectWithTimeout(requestTimeout, n)
}

// connectWithTimeout returns such a client with another timeout.
func (w *testService) connectWithTimeout(limit time.Duration, n *sandbox.Node) *client.Client {
	o := w.as
	o.URL, o.Timeout = n.URL, limit
	c, err := client.New(o)
	if err != nil {
		panic(err) // begin has read the same files before
	}
	return c
}

func (w *testService) connectAll() []*client.Client {
	var list []*client.Client
	for _, n := range w.Nodes() {
		list = append(list, w.connect(n))
	}
	return list
}

func proposalJSON(name string, args any) []byte {
	text, err := json.Marshal(map[string]any{"actions": []sandbox.Action{{Name: name, Args: args}}})
	if err != nil {
		panic(err)
	}
	return text
}

// passProposal proposes through one node, and every member votes through the next one.
func (w *testService) passProposal(nodes []*client.Client, at int,
	text []byte) (ledger.TxID, error) {
	p, err := nodes[at%len(nodes)].Propose(w.Context(), w.members[at%len(w.members)], text)
	for i := 0; err == nil && p.State == "Open" && i < len(w.members); i++ {
		p, err = nodes[(at+i+1)%len(nodes)].Vote(w.Context(), w.members[i], p.ID, yes)
	}
	if err == nil && p.State != "Accepted" {
		err = fmt.Errorf("proposal %s is %s", p.ID, p.State)
	}
	if err != nil {
		return ledger.TxID{}, err
	}
	return p.TxID, nil
}

// pollStatus polls until a transaction is committed or invalid.
func (w *testService) pollStatus(c *client.Client, id ledger.TxID) (string, error) {
	var s struct{ Status string }
	for end := time.Now().Add(stepTimeout); ; {
		err := c.GetJSON(w.Context(), "/node/tx?transaction_id="+id.String(), &s)
		if err == nil && (s.Status == "Committed" || s.Status == "Invalid") {
			return s.Status, nil
		}
		if time.Now().After(end) {
			return "", fmt.Errorf("transaction %s is still %q: %w", id, s.Status, err)
		}
		time.Sleep(pollInterval)
	}
}

// commitFence makes all nodes report one more transaction as committed. Then each has everything
// that was committed before.
func (w *testService) commitFence() ledger.TxID {
	w.Helper()
	at := w.connect(w.Leader())
	defer at.Close()
	a := fixture.Must(at.Do(w.Context(), http.MethodPost,
		"/app/log/public", http.Header{"Content-Type": {"application/json"}},
		[]byte(`{"id":0,"msg":"fence"}`)))(w)
	fixture.Check(w, a.Err())
	for _, n := range w.Nodes() {
		c := w.connect(n)
		if status, err := w.pollStatus(c, a.TxID()); err != nil || status != "Committed" {
			w.Fatalf("node %d: the last write %s is %s, %v", n.Index, a.TxID(), status, err)
		}
		c.Close()
	}
	return a.TxID()
}
