package cluster

import (
	"crypto/elliptic"
	"crypto/rand"
	"strings"
	"testing"

	"concordat/consensus/channel"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/cluster/cosigning"
	"concordat/node/cluster/peer"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// An election can undo trust that is not committed, but a key cannot be taken back.
func TestSeedWaitsForCommittedTrust(t *testing.T) {
	a := peerServer{&Cluster{
		Nodes:    Nodes{state: memory.Store(t)},
		cosigner: cosigning.New(cosigning.Config{}),
	}}
	asker := &channel.Remote{NodeID: "asker"}
	for _, c := range []struct {
		status    tables.NodeStatus
		committed bool
		served    bool
	}{
		{tables.NodePending, true, false},
		{tables.NodeTrusted, false, false},
		{tables.NodeTrusted, true, true},
		{tables.NodeRetired, false, false},
		{tables.NodeRetired, true, false},
	} {
		at := memory.Write(a.state, func(tx *kv.Tx) {
			fixture.Check(t, tables.Nodes.Put(tx, asker.NodeID, tables.NodeInfo{Status: c.status}))
		})
		if c.committed {
			a.state.Commit(at.Seqno)
		}
		if err := a.handleMLDSASeed(t.Context(), asker, peer.LevelVoter,
			nil, nil); (err == nil) != c.served {
			t.Errorf("%s, committed %v: %v", c.status, c.committed, err)
		}
	}
	fixture.Fails(t, a.handleMLDSASeed(t.Context(), &channel.Remote{NodeID: "stranger"},
		peer.LevelVoter, nil,
		nil), fixture.AnyError, "a node without a row is served")
}

// The node that recovers a service reads the rows of the old nodes before it makes the new service.
// It must not connect to them.
func TestNoPeersBeforeTheServiceIsMade(t *testing.T) {
	key := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	creates := false
	n := &Nodes{state: memory.Store(t),
		cfg: &Config{Key: key, Recovery: Recovery{
			Unproven: func() bool { return false }, Creates: func() bool { return creates },
		}}}
	row := tables.NodeInfo{
		Status:              tables.NodeTrusted,
		NodeToNodeInterface: jsondoc.Opaque(`{"bind_address":"127.0.0.1:1"}`),
	}
	write := func(id string) {
		memory.Write(n.state, func(tx *kv.Tx) { fixture.Check(t, tables.Nodes.Put(tx, id, row)) })
	}
	write(strings.Repeat("ab", 32))
	if list := n.Peers(); len(list) != 1 {
		t.Errorf("a node that joins has peers %v", list)
	}
	creates = true
	if list := n.Peers(); len(list) != 0 {
		t.Errorf("before the service is made: %v", list)
	}
	write(n.selfID())
	if list := n.Peers(); len(list) != 1 {
		t.Errorf("afterwards: %v", list)
	}
}
