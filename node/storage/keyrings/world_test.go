package keyrings

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/erasure"
	"concordat/ledger"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/tests/fixture"
	"concordat/tests/sim/simfs"
)

const (
	testDir   = "keyring"
	testGrace = 40
)

// world is three keepers with real stores and simulated disks. A list stands for consensus.
type world struct {
	*testing.T
	source *rand.ChaCha8
	random *rand.Rand
	now    time.Time

	log       []*entry
	committed int
	view      ledger.View
	service   int
	nodes     [3]*testNode
	primary   int
}

type entry struct {
	id     ledger.TxID
	writes ledger.WriteSet
	// erased is the subject that the entry erases, in this generation.
	erased     string
	generation uint64
}

type testNode struct {
	*Keeper
	w        *world
	state    *kv.Store
	disk     *simfs.FS
	isCutOff bool
	lastErr  error
}

func newWorld(t *testing.T, seed int) *world {
	source := rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)})
	w := &world{T: t, source: source, random: rand.New(source), now: time.Unix(1_800_000_000, 0),
		view: 2}
	for i := range w.nodes {
		w.restart(i, simfs.New())
	}
	w.write(func(tx *kv.Tx) {
		for i := range w.nodes {
			fixture.Check(t, tables.Nodes.Put(tx, strconv.Itoa(i),
				tables.NodeInfo{Status: tables.NodeTrusted}))
		}
		for _, id := range []string{"alice", "bob"} {
			fixture.Check(t, tables.Members.Put(tx, id,
				tables.MemberInfo{Status: tables.MemberActive}))
		}
	})
	w.settle()
	return w
}

// newEnabledWorld has a keyring on all nodes.
func newEnabledWorld(t *testing.T) *world {
	w := newWorld(t, 1)
	w.vote(tables.ErasureRule{GraceSeconds: testGrace})
	w.settle()
	return w
}

// restart gives a node a new process, which has read the committed ledger.
func (w *world) restart(i int, disk *simfs.FS) {
	n := &testNode{w: w, state: kv.NewMemory(), disk: disk}
	n.Keeper = New(Config{
		NodeID: strconv.Itoa(i), FS: disk, Dir: testDir, Peers: n, Random: w.source,
		Log:         fixture.Quiet,
		Ledger:      func() Ledger { return n },
		OpenService: func() string { return fmt.Sprint("service", w.service) },
		AgreedNow:   func() (time.Time, error) { return w.now, nil },
		Now:         func() time.Time { return w.now },
	})
	w.nodes[i] = n
	n.catchUp(w.committed)
}

func (w *world) leader() *testNode { return w.nodes[w.primary] }

func (n *testNode) applied() int { return int(n.state.Head().Seqno) }

func (n *testNode) catchUp(to int) {
	for _, e := range n.w.log[n.applied():max(to, n.applied())] {
		n.state.Apply(e.id, e.writes)
	}
	n.state.Commit(ledger.Seqno(min(n.applied(), n.w.committed)))
}

// replicate sends the whole log to a backup, which commits it.
func (w *world) replicate(n *testNode) {
	if n != w.leader() && !n.isCutOff {
		w.committed = len(w.log)
		n.catchUp(len(w.log))
		w.leader().catchUp(len(w.log))
	}
}

// elect rolls back what the new primary lacks.
func (w *world) elect(i int) {
	w.primary, w.view, w.now = i, w.view+1, w.now.Add(time.Second)
	w.leader().isCutOff = false
	w.leader().catchUp(w.committed)
	w.log = slices.Clone(w.log[:w.leader().applied()])
	for _, n := range w.nodes {
		if n.applied() > len(w.log) {
			n.state.Rollback(ledger.Seqno(len(w.log)))
		}
	}
}

// recover begins a new service after a ledger. Its views may be those of lost entries.
func (w *world) recover(log []*entry, disks ...*simfs.FS) {
	w.log, w.committed, w.service = slices.Clone(log), len(log), w.service+1
	w.view, w.now = log[len(log)-1].id.View+2, w.now.Add(3*time.Second)
	for i := range w.nodes {
		disks = append(disks, simfs.New())
		w.restart(i, disks[i])
	}
}

func (n *testNode) round() { _, n.lastErr = n.runRound(n.w.Context()) }

func (w *world) settle() {
	for range 8 {
		w.now = w.now.Add(time.Second)
		for _, n := range w.nodes {
			w.replicate(n)
			n.round()
		}
	}
}

func (w *world) write(f func(*kv.Tx)) *entry {
	tx := w.leader().Begin()
	f(tx)
	fixture.Check(w, w.leader().Submit(tx, w.view))
	return w.log[len(w.log)-1]
}

func (w *world) vote(rule tables.ErasureRule) {
	w.write(func(tx *kv.Tx) {
		fixture.Check(w,
			tables.Config.Put(tx, tables.ServiceConfig{Erasure: &rule}))
	})
}

func (n *testNode) Begin() *kv.Tx { return n.state.Begin() }

func (n *testNode) Submit(tx *kv.Tx, view ledger.View) error {
	defer tx.Release()
	w := n.w
	if n != w.leader() || view != w.view {
		return refusal.ErrNotPrimary
	}
	id := ledger.TxID{View: view, Seqno: ledger.Seqno(len(w.log) + 1)}
	w.log = append(w.log, &entry{id: id, writes: tx.WriteSet()})
	n.catchUp(len(w.log))
	return nil
}

func (n *testNode) Committed() ledger.TxID { return ledger.TxID{Seqno: n.state.Committed()} }

func (n *testNode) View() ledger.View {
	if n.isCutOff {
		return 0
	}
	return n.w.view
}

func (n *testNode) ViewAt(s ledger.Seqno) (ledger.View, bool) { return n.w.log[s-1].id.View, true }

func (n *testNode) FileSources() []string {
	return slices.DeleteFunc([]string{"0", "1", "2"}, func(id string) bool { return id == n.cfg.NodeID })
}

func (n *testNode) Voters() (voters, outgoing []string, ok bool) {
	return []string{"0", "1", "2"}, nil, n == n.w.leader()
}

var errCutOff = errors.New("no connection")

func (n *testNode) FetchKeyringStatus(_ context.Context, id string) (keyring.NodeStatus, error) {
	if peer := n.w.nodes[id[0]-'0']; !n.isCutOff && !peer.isCutOff {
		return peer.LocalStatus(), nil
	}
	return keyring.NodeStatus{}, errCutOff
}

func (n *testNode) FetchKeyring(_ context.Context, id string, name keyring.Name) ([]byte, error) {
	return n.w.nodes[id[0]-'0'].FileForPeer(name)
}

func (n *testNode) session(tx *kv.Tx) *erasure.Session {
	return &erasure.Session{
		Node: n.Keeper, Tx: tx, Random: n.w.source,
		Now: func() (int64, error) { return n.w.now.UnixMilli(), nil },
	}
}

// value has its subject's name as its text.
type value struct {
	subject string
	sealed  []byte
	entry   *entry
}

func (v *value) leaf() keyring.Leaf { return binary.BigEndian.Uint64(v.sealed[18:]) }

func (w *world) seal(subject string) *value {
	w.Helper()
	v := &value{subject: subject}
	v.entry = w.write(func(tx *kv.Tx) {
		s := w.leader().session(tx)
		v.sealed = fixture.Must(s.Seal(fixture.Must(s.SubjectID(subject))(w), []byte(subject)))(w)
	})
	return v
}

func (w *world) erase(subject string) {
	w.Helper()
	var generation uint64
	e := w.write(func(tx *kv.Tx) {
		s := w.leader().session(tx)
		fixture.Must(s.Erase(fixture.Must(s.SubjectID(subject))(w)))(w)
		generation = keyring.ReadGeneration(tx)
	})
	e.erased, e.generation = subject, generation
}

// The results of open that are not a value's text.
const erased, unavailable = "erased", "unavailable"

func (n *testNode) open(v *value) string {
	tx := n.Begin()
	defer tx.Release()
	text, ok, err := n.session(tx).Open(v.sealed)
	if errors.Is(err, refusal.ErrNoKeyring) {
		return unavailable
	}
	if fixture.Check(n.w, err); !ok {
		return erased
	}
	return string(text)
}

func (w *world) expect(v *value, want string) {
	w.Helper()
	for i, n := range w.nodes {
		fixture.Equal(w, n.open(v), want, "at node", i, n.lastErr)
	}
}

func (w *world) currentFile() sealedFile { return w.leader().served.Load().current }

func diskWith(files ...sealedFile) *simfs.FS {
	disk := simfs.New()
	for _, f := range files {
		disk.Put(testDir+"/"+f.name.String(), f.content)
	}
	return disk
}

// storedRings opens all that a power cut could leave on the disks, which must be one file on each.
func (w *world) storedRings() (rings []*keyring.Ring) {
	w.Helper()
	for i, n := range w.nodes {
		n.disk.SyncedOnly().Files(func(name string, content []byte) {
			rings = append(rings, fixture.Must(keyring.Open(content,
				n.committed.secrets.fileKey))(w, name).Ring)
			fixture.Equal(w, string(content) == string(w.currentFile().content), true, name,
				"differs")
		})
		fixture.Equal(w, len(rings), i+1, "files up to node", i)
	}
	return rings
}
