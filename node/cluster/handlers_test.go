package cluster

import (
	"bytes"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"concordat/consensus/channel"
	"concordat/governance/tables"
	"concordat/ledger"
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

// A joining node keeps its own, older snapshot if another node says that it has the ledger after
// it. It would wait for ever for entries that are only in the archive.
func TestANodeSaysWhereItsFilesBegin(t *testing.T) {
	const first, second, third = "ledger_1-2.committed", "ledger_3-12.committed",
		"ledger_13-34.committed"
	for name, c := range map[string]struct {
		files, readOnly []string
		startup, want   ledger.Seqno
	}{
		"all":                  {[]string{first, second, third}, nil, 0, 1},
		"none is complete":     {[]string{"ledger_1"}, nil, 0, 1},
		"from a snapshot":      {nil, nil, 12, 13},
		"the oldest is gone":   {[]string{second, third}, nil, 0, 3},
		"one in between":       {[]string{first, second + ".ignored", third}, nil, 2, 13},
		"in another directory": {[]string{second, third}, []string{first, second}, 0, 1},
	} {
		a := peerServer{&Cluster{}}
		a.LedgerReader.cfg = &a.cfg
		a.SetStartupSeqno(c.startup)
		for _, files := range [][]string{c.files, c.readOnly} {
			dir := t.TempDir()
			a.cfg.Files.Ledger = append(a.cfg.Files.Ledger, dir)
			for _, file := range files {
				fixture.Write(t, filepath.Join(dir, file), []byte("x"))
			}
		}
		var text bytes.Buffer
		var list SnapshotList
		fixture.Check(t, a.handleSnapshotList(t.Context(), nil, peer.LevelVoter, make([]byte, 8),
			&text))
		fixture.Check(t, json.Unmarshal(text.Bytes(), &list))
		fixture.Equal(t, list.Begins, c.want, name)
	}
}
