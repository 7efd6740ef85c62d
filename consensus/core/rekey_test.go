package core

import (
	"bytes"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// rekeyTable announces a ledger secret: all its bytes are that of the value.
const rekeyTable = "public:rekey"

// rekeyed has a node's state and secrets. A transaction that announces a secret puts it into force
// when it is applied, and rolling it back removes the secret.
type rekeyed struct {
	*kv.Store
	chain secret.Chain
}

func newRekeyed(t testing.TB, store *kv.Store) *rekeyed {
	r := &rekeyed{Store: store}
	fixture.Check(t, r.chain.Add(1, testSecret(t).Secret, nil))
	return r
}

func (r *rekeyed) At(s ledger.Seqno) (Secret, bool) { return r.chain.At(s) }

func (r *rekeyed) Announced(_ ledger.TxID, ws ledger.WriteSet) (Secret, bool) {
	if s := announcedIn(ws); s != nil {
		return s, true
	}
	return nil, false
}

func announcedIn(ws ledger.WriteSet) *secret.Secret {
	for _, w := range ws {
		if w.Name == rekeyTable {
			s, err := secret.FromBytes(bytes.Repeat(w.Writes[0].Value[:1], secret.Size))
			if err != nil {
				panic(err)
			}
			return s
		}
	}
	return nil
}

func (r *rekeyed) Apply(id ledger.TxID, ws ledger.WriteSet) {
	r.Store.Apply(id, ws)
	if s := announcedIn(ws); s != nil {
		if err := r.chain.Add(id.Seqno+1, s, nil); err != nil {
			panic(err)
		}
	}
}

func (r *rekeyed) Rollback(to ledger.Seqno) {
	r.Store.Rollback(to)
	r.chain.Rollback(to)
}

func rekeyedNodes(t *testing.T, count uint64, change func(*Config)) *network {
	return nodesAfterFirstWrite(t, count, func(c *Config) {
		r := newRekeyed(t, c.State.(*kv.Store))
		c.State, c.Secrets = r, r
		if change != nil {
			change(c)
		}
	})
}

func (n *network) rekey(id uint64, value string) {
	n.t.Helper()
	fixture.Must(n.nodes[id].submit(rekeyTable, "k", value, Request{}))(n.t)
	n.settle()
}

// electOther elects another leader while one is cut off, and lets it write.
func (n *network) electOther(t *testing.T) (leader uint64) {
	t.Helper()
	for range 100 {
		for _, id := range n.ids() {
			if id != 1 && !n.cut[[2]uint64{2, id}] && n.leader() == 1 {
				n.tick(1, id)
			}
		}
	}
	leader = n.leader()
	if leader <= 1 {
		t.Fatal("nobody else leads")
	}
	for range 5 {
		n.writeAndDeliver(leader, 1)
	}
	return leader
}

// A ledger secret was announced in a segment that is overwritten. The new entries are sealed under
// the secret before it. They must be opened before anything is rolled back, on the former leader
// and on a follower.
func TestEntriesThatOverwriteARekeyAreReadWithTheSecretBeforeIt(t *testing.T) {
	n := rekeyedNodes(t, 5, nil)
	n.cutOff([]uint64{1, 4}, []uint64{2, 3, 5})
	n.rekey(1, "x")
	n.writeAndDeliver(1, 1)
	for _, id := range []uint64{1, 4} {
		if seqno := n.nodes[id].core.Last().Seqno; seqno != 6 {
			t.Fatalf("node %d has the ledger up to %d", id, seqno)
		}
	}
	n.electOther(t)
	n.heal(3)
	n.agree(t)
}

// The same with entries fetched outside of raft.
func TestFetchedEntriesThatReplaceARekeyAreReadWithTheSecretBeforeIt(t *testing.T) {
	n := rekeyedNodes(t, 3, shrinkLog)
	n.partitionNode(1)
	n.rekey(1, "x")
	n.write(1, 1)
	n.electOther(t)
	n.heal(3)
	n.nodes[1].expectFetch()
	fixture.Check(t, n.install(1))
	n.tick(3, 0)
	n.agree(t)
}

// A secret that is announced in received entries is used after the announcement, whether the
// entries come in one message or in several.
func TestARekeyReachesEveryone(t *testing.T) {
	n := rekeyedNodes(t, 3, nil)
	n.partitionNode(3)
	n.rekey(1, "x")
	n.run()
	n.writeAndDeliver(1, 3)
	clear(n.cut)
	n.rekey(1, "y")
	n.write(1, 1)
	n.tick(3, 0)
	n.agree(t)
	for id, m := range n.nodes {
		if starts := m.core.cfg.Secrets.(*rekeyed).chain.Starts(); len(starts) != 3 {
			t.Errorf("node %d knows secrets from %v on", id, starts)
		}
	}
}

// The announcement is not even in the log yet, and the first message of another leader has entries.
func TestEntriesThatDropAnUnsignedRekeyAreReadWithTheSecretBeforeIt(t *testing.T) {
	n := rekeyedNodes(t, 3, func(c *Config) { c.InFlight, c.SigDelay = 1, time.Hour })
	common := n.nodes[1].core.log.lastIndex()
	n.partitionNode(1)
	n.write(1, 1) // stays under way, so that no other segment closes
	n.run()
	n.rekey(1, "x")
	if c := n.nodes[1].core; len(c.pipeline) != 1 || c.pipeline[0].count != 1 {
		t.Fatal("the rekey is not in the open segment")
	}
	leader := n.electOther(t)
	from := n.nodes[leader].core
	entries := fixture.Must(from.log.Entries(common+1, from.log.lastIndex()+1, 1<<20))(t)
	term := fixture.Must(from.log.Term(common))(t)
	fixture.Check(t, n.nodes[1].core.Step(&Message{
		Type: raftpb.MsgApp.Enum(), From: proto.Uint64(leader), To: proto.Uint64(1),
		Term:  proto.Uint64(from.Role().View),
		Index: proto.Uint64(common), LogTerm: proto.Uint64(term),
		Commit: proto.Uint64(common), Entries: entries,
	}))
	n.heal(3)
	n.agree(t)
}
