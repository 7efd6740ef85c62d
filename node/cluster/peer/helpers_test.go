package peer

import (
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/consensus/channel"
	"concordat/ledger/keys"
	"concordat/node/attest"
	"concordat/node/attest/virtual"
	"concordat/tests/fixture"
)

// node is one node of the tests: a manager, and what its functions were called with.
type node struct {
	t       testing.TB
	id      string
	address string
	cfg     Config
	m       *Manager

	got chan received

	mu    sync.Mutex
	rules map[string]rule // by node id; no entry: a voter
}

type rule struct {
	level Level
	err   error
}

type received struct {
	from    uint64
	payload []byte
}

var registry = attest.Registry{attest.FormatVirtual: virtual.Verifier{}}

// newNode makes a node; change may alter its configuration.
func newNode(t testing.TB, change func(*Config)) *node {
	t.Helper()
	key := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	n := &node{t: t, id: key.ID(), got: make(chan received, 10000), rules: map[string]rule{}}
	n.cfg = Config{
		Identity: identityOf(t, key), Evidence: registry, Admit: n.admit,
		Deliver: func(from uint64, payload []byte) error {
			n.got <- received{from, payload}
			return nil
		},
		Limits: Limits{
			BackoffMin: time.Millisecond, BackoffMax: 20 * time.Millisecond,
			Readmit: 20 * time.Millisecond,
		},
	}
	if change != nil {
		change(&n.cfg)
	}
	n.m = New(n.cfg)
	t.Cleanup(func() { _ = n.m.Close() })
	l := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	n.address = l.Addr().String()
	n.m.Listen(l)
	return n
}

func identityOf(t testing.TB, key *keys.PrivateKey) channel.Identity {
	t.Helper()
	platform := fixture.Must(virtual.New(strings.NewReader("program")))(t)
	ev := fixture.Must(platform.Attest(attest.BindKey(key.SPKI())))(t)
	ext := fixture.Must(attest.MarshalExtension(ev))(t)
	return fixture.Must(channel.NewIdentity(rand.Reader, key, ext,
		keys.ValidForDays(time.Now(), 1), nil))(t)
}

func (n *node) admit(r *channel.Remote) (Level, error) {
	if c, ok := r.Claims.(*attest.Claims); !ok || !c.BoundTo(r.SPKI) {
		return LevelNone, errors.New("claims that are not bound to the key were let through")
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if rule, ok := n.rules[r.NodeID]; ok {
		return rule.level, rule.err
	}
	return LevelVoter, nil
}

// rule sets what another node may do here from now on.
func (n *node) rule(other *node, level Level, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rules[other.id] = rule{level, err}
}

func (n *node) at() Address {
	return Address{NodeID: n.id, RaftID: RaftID(n.id), Address: n.address}
}
func (n *node) raftID() uint64 { return RaftID(n.id) }

// peers makes the nodes peers of each other.
func peers(nodes ...*node) {
	var list []Address
	for _, n := range nodes {
		list = append(list, n.at())
	}
	for _, n := range nodes {
		n.m.SetPeers(list)
	}
}

// wait gets the next message, which must come from this node.
func (n *node) wait(from *node) []byte {
	n.t.Helper()
	select {
	case r := <-n.got:
		if r.from != from.raftID() {
			n.t.Fatalf("a message from %d instead of %d", r.from, from.raftID())
		}
		return r.payload
	case <-time.After(20 * time.Second):
		n.t.Fatal("no message has come")
		return nil
	}
}

// talk sends until something arrives. The first messages may be lost while the connection is being
// made.
func (n *node) talk(to *node, urgent bool) {
	n.t.Helper()
	fixture.Eventually(n.t, "a message arrives", func() bool {
		n.m.Send(to.raftID(), urgent, []byte("hello"))
		select {
		case r := <-to.got:
			return r.from == n.raftID()
		case <-time.After(5 * time.Millisecond):
			return false
		}
	})
}

func (n *node) dropped(r channel.Reason) uint64 { return n.m.Metrics().Dropped[r.String()] }

func collect(ctx context.Context, m *Manager, a Address, k Kind, req string) ([]string, error) {
	var pieces []string
	err := m.Call(ctx, a, k, []byte(req), func(p []byte) error {
		pieces = append(pieces, string(p))
		return nil
	})
	return pieces, err
}

// call collects the response of a node, for as long as the test runs.
func (n *node) call(a Address, k Kind, req string) ([]string, error) {
	return collect(n.t.Context(), n.m, a, k, req)
}

// callUnary makes a short call.
func (n *node) callUnary(to *node, req string) ([]byte, error) {
	return n.m.CallUnary(n.t.Context(), to.at(), KindForward, []byte(req))
}

func (n *node) knows(other *node) { n.m.SetPeers([]Address{other.at()}) }
func (n *node) connections() int  { return int(n.m.Metrics().Connections) }

// settles waits until the node has so many connections.
func (n *node) settles(connections int, about string) {
	n.t.Helper()
	fixture.Eventually(n.t, about, func() bool { return n.connections() == connections })
}

// hangs answers nothing until the call ends.
func hangs(ctx context.Context, _ *channel.Remote, _ Level, _ []byte, _ ResponseWriter) error {
	<-ctx.Done()
	return ctx.Err()
}
