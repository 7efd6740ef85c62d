package core

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/binary"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"google.golang.org/protobuf/proto"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// noState is a store without any cost, so that only consensus is measured.
type noState struct{}

func (noState) Conflicts(*kv.Tx) bool              { return false }
func (noState) Apply(ledger.TxID, ledger.WriteSet) {}
func (noState) Fill(ledger.TxID, ledger.WriteSet)  {}
func (noState) Rollback(ledger.Seqno)              {}
func (noState) Commit(ledger.Seqno)                {}

// Measures a private write of 256 bytes from sequencing to commit, without store, disk and ECDSA.
// "sequence" is the work under the lock before sealing, "seal" that on the submitter's goroutine.
// "rest" is folding, the signature transaction, raft and commit, divided among the transactions of
// a segment.
func BenchmarkTransaction(b *testing.B) {
	s := newHarness(b, func(c *Config) {
		c.State, c.SigRate, c.Trace, c.TailBytes = noState{}, -1, nil, 1<<20
	})
	s.elect()
	ws := ledger.WriteSet{{
		Name: "records", Writes: []ledger.Write{{
			Key: make([]byte, 8), Value: bytes.Repeat([]byte{1}, 256),
		}},
	}}
	r := Request{Writes: ws, Size: ledger.EntrySize(ws)}
	const batch = 500
	slots := make([]*Slot, 0, batch)
	var sequence, seal, rest time.Duration
	b.ReportAllocs()
	b.ResetTimer()
	for done := 0; done < b.N; done += batch {
		from := fixture.CPU()
		for range batch {
			slot, err := s.core.Sequence(&r)
			if err != nil {
				b.Fatal(err)
			}
			slots = append(slots, slot)
		}
		sequenced := fixture.CPU()
		for _, slot := range slots {
			if err := slot.Seal(); err != nil {
				b.Fatal(err)
			}
		}
		slots = slots[:0]
		sealed := fixture.CPU()
		s.core.Fold()
		s.runUntilIdle()
		sequence, seal = sequence+sequenced-from, seal+sealed-sequenced
		rest += fixture.CPU() - sealed
	}
	for name, d := range map[string]time.Duration{
		"sequence": sequence, "seal": seal, "rest": rest,
	} {
		b.ReportMetric(float64(d)/float64(b.N), name+"-cpu-ns/op")
	}
}

func wire(b *testing.B, m *Message) *Message {
	raw := fixture.Must(proto.Marshal(m))(b)
	got := new(Message)
	fixture.Check(b, proto.Unmarshal(raw, got))
	return got
}

// runFollower carries out a follower's effects and returns the messages that it sends.
func runFollower(c *Core) (sent []*Message) {
	for !c.HasNoEffects() {
		e := c.TakeEffects()
		sent = append(sent, e.Messages...)
		for _, j := range e.Verify {
			c.Verified(j)
		}
		for _, a := range e.Appends {
			c.Appended(a)
		}
	}
	return sent
}

// Measures a transaction of 256 bytes on a leader and a follower, in segments of 1000, with the
// state but without network, disk and ECDSA. "leader" executes, sequences, seals, folds and
// proposes. "backup" checks every byte and applies it. "ratio" is one divided by the other. "wire"
// is protobuf, for all peers together. BenchmarkSignatures measures a segment's signatures.
func BenchmarkReplicate(b *testing.B) {
	const batch = 1000
	ids := []uint64{1, 2, 3}
	nodes := map[uint64]*harness{}
	for _, id := range ids {
		nodes[id] = newHarness(b, func(c *Config) {
			c.ID, c.Voters, c.SigRate, c.Trace, c.TailBytes = id, ids, -1, nil, 1<<20
		})
	}
	spent := map[string]time.Duration{}
	timed := func(name string, f func()) {
		from := fixture.CPU()
		f()
		spent[name] += fixture.CPU() - from
	}
	leader := nodes[1]
	// exchange delivers all messages until there are no more.
	exchange := func() {
		for queue := runFollower(leader.core); len(queue) > 0; queue = queue[1:] {
			var m *Message
			timed("wire", func() { m = wire(b, queue[0]) })
			to, name := nodes[m.GetTo()], "backup"
			if to == leader {
				name = "leader"
			}
			timed(name, func() {
				fixture.Check(b, to.core.Step(m))
				queue = append(queue, runFollower(to.core)...)
			})
		}
	}
	sign := func() {
		leader.takeEffects()
		for len(leader.jobs) > 0 {
			leader.sign()
		}
		leader.core.effects.Messages = append(leader.core.effects.Messages, leader.sent...)
		leader.core.effects.Appends = append(leader.core.effects.Appends, leader.appends...)
		leader.sent, leader.appends = nil, nil
	}
	leader.core.Campaign()
	exchange()
	sign()
	exchange()
	clear(spent)
	value := bytes.Repeat([]byte{1}, 256)
	slots := make([]*Slot, 0, batch)
	key := make([]byte, 8)
	b.ReportAllocs()
	b.ResetTimer()
	for done := 0; done < b.N; done += batch {
		timed("leader", func() {
			for i := range batch {
				tx := leader.store.Begin()
				binary.LittleEndian.PutUint64(key, uint64(done+i)%100_000)
				tx.Map("records").Put(key, value)
				ws := tx.WriteSet()
				slot, err := leader.core.Sequence(&Request{
					Tx: tx, Writes: ws, Size: ledger.EntrySize(ws),
				})
				tx.Release()
				if err != nil {
					b.Fatal(err)
				}
				slots = append(slots, slot)
			}
			for _, slot := range slots {
				if err := slot.Seal(); err != nil {
					b.Fatal(err)
				}
			}
			slots = slots[:0]
			leader.core.Fold()
			sign()
		})
		exchange()
	}
	b.StopTimer()
	if c := leader.core.Committed(); c.Seqno < uint64(b.N) {
		b.Fatalf("%v of %d are committed", c, b.N)
	}
	per := func(name string, by int) float64 { return float64(spent[name]) / float64(by) }
	b.ReportMetric(per("leader", b.N), "leader-cpu-ns/op")
	b.ReportMetric(per("backup", 2*b.N), "backup-cpu-ns/op")
	b.ReportMetric(per("wire", b.N), "wire-cpu-ns/op")
	b.ReportMetric(per("backup", 2)/per("leader", 1), "ratio")
}

// Measures raft alone for a transaction of 400 bytes in segments of 1000: three nodes in one
// goroutine with this package's settings, protobuf included.
func BenchmarkRaft(b *testing.B) {
	const batch, size = 1000, 400
	ids := []uint64{1, 2, 3}
	nodes := map[uint64]*raft.RawNode{}
	logs := map[uint64]*segmentLog{}
	for _, id := range ids {
		c := fixture.Must(New(Config{ID: id, Voters: ids, State: noState{},
			Secrets: testSecret(b)}))(b)
		nodes[id], logs[id] = c.rawNode, &c.log
	}
	// run carries out all requests of raft.
	run := func() {
		for busy := true; busy; {
			busy = false
			for _, id := range ids {
				for rn, log := nodes[id], logs[id]; rn.HasReady(); {
					busy = true
					rd := rn.Ready()
					for _, e := range rd.Entries {
						log.appendEntry(&segRef{entry: e, index: e.GetIndex(), term: e.GetTerm()})
					}
					log.stableTo = log.lastIndex()
					for _, m := range rd.Messages {
						deliverToRaft(b, nodes, id, m)
					}
					if n := len(log.refs); n > 100 { // drop old ones, as release does
						log.baseIndex, log.baseTerm = log.refs[n-51].index, log.refs[n-51].term
						log.refs = append([]*segRef(nil), log.refs[n-50:]...)
					}
				}
			}
		}
	}
	fixture.Check(b, nodes[1].Campaign())
	run()
	data := make([]byte, batch*size)
	b.ReportAllocs()
	b.ResetTimer()
	before := fixture.CPU()
	for done := 0; done < b.N; done += batch {
		if err := nodes[1].Propose(data); err != nil {
			b.Fatal(err)
		}
		run()
	}
	b.StopTimer()
	b.ReportMetric(float64(fixture.CPU()-before)/float64(b.N), "cpu-ns/op")
	if got := nodes[1].BasicStatus(); got.GetCommit() < uint64(b.N/batch) {
		b.Fatalf("%d are committed", got.GetCommit())
	}
}

// deliverToRaft delivers a message at once.
func deliverToRaft(b *testing.B, nodes map[uint64]*raft.RawNode, from uint64, m *Message) {
	switch to := m.GetTo(); to {
	case raft.LocalAppendThread, raft.LocalApplyThread:
		for _, r := range m.GetResponses() {
			if r.GetTo() == from {
				_ = nodes[from].Step(r)
			} else {
				_ = nodes[r.GetTo()].Step(wire(b, r))
			}
		}
	default:
		_ = nodes[to].Step(wire(b, m))
	}
}

// Measures making and checking the two signatures of a segment. It shows from which segment size on
// they matter.
func BenchmarkSignatures(b *testing.B) {
	key, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	fixture.Check(b, err)
	root := bytes.Repeat([]byte{1}, 32)
	var sign, verify time.Duration
	for b.Loop() {
		from := fixture.CPU()
		var sig []byte
		for range 2 {
			if sig, err = ecdsa.SignASN1(rand.Reader, key, root); err != nil {
				b.Fatal(err)
			}
		}
		signed := fixture.CPU()
		for range 2 {
			if !ecdsa.VerifyASN1(&key.PublicKey, root, sig) {
				b.Fatal("the signature is wrong")
			}
		}
		sign, verify = sign+signed-from, verify+fixture.CPU()-signed
	}
	b.ReportMetric(float64(sign)/float64(b.N), "sign-cpu-ns/op")
	b.ReportMetric(float64(verify)/float64(b.N), "verify-cpu-ns/op")
}
