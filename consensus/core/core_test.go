package core

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/merkle"
	"concordat/tests/fixture"
)

// expectBroken runs f, which must break an invariant, and returns its message.
func expectBroken(t *testing.T, f func()) (what string) {
	t.Helper()
	defer func() {
		p := recover()
		broken, ok := p.(*InvariantError)
		if !ok {
			t.Fatalf("nothing broke: %v", p)
		}
		what = broken.Error()
	}()
	f()
	return ""
}

// singleLeader returns a single core with a few committed segments.
func singleLeader(t *testing.T, segments int) *harness {
	t.Helper()
	s := newHarness(t, func(c *Config) { c.SigRate = -1 })
	s.elect()
	for i := range segments {
		fixture.Must(s.submit("m", fmt.Sprint(i), "v", Request{}))(t)
		s.runUntilIdle()
	}
	return s
}

func FuzzParseSegment(f *testing.F) {
	f.Add([]byte{})
	f.Add(appendSegmentHeader(nil, 1, 1))
	f.Add(append(appendSegmentHeader(nil, 3, 2), 1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 1, 0, 0, 0, 0, 0, 9))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, ok := parseSegment(b)
		if !ok {
			return
		}
		again := appendSegmentHeader(nil, p.first, len(p.entries))
		for _, e := range p.entries {
			again = append(again, e...)
		}
		fixture.SlicesEqual(t, again, b, "written again")
	})
}

func TestParseSegmentReadsWhatALeaderWrites(t *testing.T) {
	s := singleLeader(t, 2)
	ref := s.core.log.findBySeqno(3)
	p, ok := parseSegment(ref.entry.GetData())
	if !ok || p.first != 3 || len(p.entries) != 2 {
		t.Fatalf("%v %v", p.first, ok)
	}
	for cut := range ref.entry.GetData() {
		if _, ok := parseSegment(ref.entry.GetData()[:cut]); ok {
			t.Fatalf("%d bytes of it are a segment too", cut)
		}
	}
	if _, ok := parseSegment(append(bytes.Clone(ref.entry.GetData()), 0)); ok {
		t.Error("a byte behind it is not noticed")
	}
}

// A signature transaction has the same form as in CCF 7: three tables, one row each.
func TestSignatureTransaction(t *testing.T) {
	s := singleLeader(t, 1)
	raw, _ := s.core.Entry(2)
	e := fixture.Must(ledger.ParseEntry(raw))(t)
	first, _ := s.core.Entry(1)
	e1 := fixture.Must(ledger.ParseEntry(first))(t)
	tree := merkle.New()
	tree.Append(e1.Leaf())
	root := tree.Root()
	var names []string
	for _, w := range e.Public.Writes {
		names = append(names, w.Name)
		if len(w.Writes) != 1 || len(w.Removes) != 0 ||
			!bytes.Equal(w.Writes[0].Key, make([]byte, 8)) {
			t.Errorf("%s: %v", w.Name, w)
		}
	}
	want := []string{
		"public:ccf.internal.cose_signatures",
		"public:ccf.internal.signatures", "public:ccf.internal.tree",
	}
	if fmt.Sprint(names) != fmt.Sprint(want) || !e.Public.Claims.IsZero() || len(e.Sealed) != 0 {
		t.Errorf("tables %v, claims %v, %d private bytes", names, e.Public.Claims, len(e.Sealed))
	}
	row := string(e.Public.Writes[1].Writes[0].Value)
	wantRow := `{"cert":"c","commit_seqno":0,"commit_view":0,"hashed_nonce":"` +
		strings.Repeat("0", 64) +
		`","node":"n","root":"` + root.Hex() + `","seqno":2,"sig":"`
	if !strings.HasPrefix(row, wantRow) || !strings.HasSuffix(row, `","view":2}`) {
		t.Errorf("row %s", row)
	}
	var cose string
	fixture.NoError(t, json.Unmarshal(e.Public.Writes[0].Writes[0].Value, &cose))
	if b, err := base64.StdEncoding.DecodeString(cose); err != nil || len(b) != 32 {
		t.Errorf("cose %q: %v", cose, err)
	}
	table, err := merkle.ParseTable(e.Public.Writes[2].Writes[0].Value)
	if err != nil || table.From != 0 || table.To != 1 || table.Root() != root {
		t.Errorf("tree from %d to %d: %v", table.From, table.To, err)
	}
}

func TestEachTableStartsAtThePreviousSignature(t *testing.T) {
	s := singleLeader(t, 5)
	for sig := ledger.Seqno(4); sig <= 10; sig += 2 {
		raw, _ := s.core.Entry(sig)
		e := fixture.Must(ledger.ParseEntry(raw))(t)
		table, err := merkle.ParseTable(e.Public.Writes[2].Writes[0].Value)
		if err != nil || table.From != sig-2 || table.To != sig-1 {
			t.Errorf("at %d: from %d to %d, %v", sig, table.From, table.To, err)
		}
	}
}

func TestServiceContinuesAtItsOrigin(t *testing.T) {
	before := singleLeader(t, 3).core
	s := newHarness(t, func(c *Config) {
		c.SigRate = -1
		c.Origin = Origin{
			View: 4, Last: before.Committed(), Peaks: before.tip.Peaks, LastLeaf: before.tip.Leaf,
			Views: before.Views(), Rotation: chunk.Rotation{},
		}
	})
	for n := ledger.Seqno(1); n <= before.Committed().Seqno; n++ {
		s.store.Apply(ledger.TxID{View: 2, Seqno: n}, nil)
	}
	s.store.Commit(before.Committed().Seqno)
	s.files = make(fakeLedger, before.Committed().Seqno)
	s.elect()
	id, err := s.submit("m", "create", "v", Request{StartsChunk: true})
	if err != nil || id.String() != "4.7" {
		t.Fatalf("%v, %v", id, err)
	}
	s.runUntilIdle()
	fixture.Equal(t, fmt.Sprintf("%v %v %v", s.core.Views(), s.core.Committed(),
		s.core.TxStatus(ledger.TxID{View: 2, Seqno: 3})), "[1 1 7 7] 4.8 Committed")
	raw, _ := s.core.Entry(8)
	e := fixture.Must(ledger.ParseEntry(raw))(t)
	if table, err := merkle.ParseTable(e.Public.Writes[2].Writes[0].Value); err != nil ||
		table.From != 6 {
		t.Errorf("tree from %d, %v", table.From, err)
	}
}

func TestInvalidOriginIsRefused(t *testing.T) {
	for name, o := range map[string]Origin{
		"the view does not grow":  {View: 2, Last: ledger.TxID{View: 2, Seqno: 1}, Peaks: merkle.New(), Views: []ledger.Seqno{1, 1}},
		"the tree is another":     {View: 4, Last: ledger.TxID{View: 2, Seqno: 2}, Peaks: merkle.New(), Views: []ledger.Seqno{1, 1}},
		"the history is missing":  {View: 4, Last: ledger.TxID{View: 2, Seqno: 1}, Peaks: merkle.New()},
		"the view does not fit":   {View: ledger.MaxView + 1},
		"a tree of a new service": {Peaks: merkle.New()},
	} {
		if _, err := New(Config{ID: 1, Origin: o}); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if _, err := New(Config{ID: raft.LocalAppendThread}); err == nil {
		t.Error("an id of raft's own is accepted")
	}
}

// A follower checks received entries byte by byte before raft gets them.
func TestFollowerRefusesInvalidEntries(t *testing.T) {
	leader := singleLeader(t, 1)
	first, good := leader.core.log.entryAt(1).entry, leader.core.log.findBySeqno(1).entry
	follow := func(t *testing.T, change func(data []byte) []byte) error {
		s := newHarness(t, func(c *Config) { c.Voters = []uint64{1, 2} })
		e := proto.CloneOf(good)
		e.Data = change(e.GetData())
		return s.core.Step(&Message{
			Type: raftpb.MsgApp.Enum(), From: proto.Uint64(2), To: proto.Uint64(1),
			Term:    proto.Uint64(2),
			LogTerm: proto.Uint64(0), Index: proto.Uint64(0), Commit: proto.Uint64(0),
			Entries: []*raftpb.Entry{first, e},
		})
	}
	fixture.Check(t, follow(t, func(b []byte) []byte { return b }))
	segment, _ := parseSegment(good.GetData())
	for name, change := range map[string]func([]byte) []byte{
		"a bit of the first entry": func(b []byte) []byte {
			b[segmentHeaderSize+60] ^= 1
			return b
		},
		"a bit of the signature": func(b []byte) []byte { b[len(b)-20] ^= 1; return b },
		"the flags, which no tag covers": func(b []byte) []byte {
			b[segmentHeaderSize+1] ^= 2
			return b
		},
		"the first seqno": func(b []byte) []byte { b[8]++; return b },
		"the signature is missing": func([]byte) []byte {
			return append(appendSegmentHeader(nil, 1, 1), segment.entries[0]...)
		},
		"something behind the signature": func(b []byte) []byte {
			return append(append(appendSegmentHeader(nil, 1, 3), b[segmentHeaderSize:]...),
				segment.entries[0]...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			isForged(t, follow(t, change))
		})
	}
}

func TestOldSegmentsAreReadBackForRaft(t *testing.T) {
	s := singleLeader(t, 10)
	l := &s.core.log
	var want []byte
	for _, r := range l.refs {
		want = append(want, r.entry.GetData()...)
	}
	files := map[ledger.Seqno][]byte{}
	for n := ledger.Seqno(1); n <= 20; n++ {
		files[n], _ = s.core.Entry(n)
	}
	l.cfg.TailBytes = 1
	read := func(first ledger.Seqno, count int) (b []byte, err error) {
		for n := first; n < first+uint64(count); n++ {
			b = append(b, files[n]...)
		}
		return b, nil
	}
	l.compact(s.core.commitIndex, s.core.setEntryPhase)
	if l.tailBytes != 0 {
		t.Fatalf("%d bytes are kept", l.tailBytes)
	}
	entries := fixture.Must(l.Entries(1, l.lastIndex()+1, 1<<30))(t)
	job := &ReadJob{secrets: l.cfg.Secrets, entries: slices.Clone(entries)}
	fixture.Check(t, job.Run(read))
	var got []byte
	for i, e := range job.entries {
		got = append(got, e.GetData()...)
		if e.GetIndex() != uint64(i)+1 || e.GetTerm() != 2 {
			t.Errorf("entry %d: index %d, term %d", i, e.GetIndex(), e.GetTerm())
		}
	}
	fixture.SlicesEqual(t, got, want, "the log read back is another")
	files[3][len(files[3])-1] ^= 1
	if job = (&ReadJob{secrets: l.cfg.Secrets, entries: entries}); job.Run(read) == nil {
		t.Error("a changed entry is read back")
	}
	if one, err := l.Entries(1, l.lastIndex()+1, 0); err != nil || len(one) != 1 {
		t.Errorf("at least one entry is due whatever its size: %d, %v", len(one), err)
	}
}

func TestLogCompaction(t *testing.T) {
	s := newHarness(t, func(c *Config) { c.SigRate, c.TailBytes, c.MaxLogSegments = -1, 1, 8 })
	s.elect()
	for i := range 30 {
		fixture.Must(s.submit("m", fmt.Sprint(i), "v", Request{}))(t)
		s.runUntilIdle()
	}
	l := &s.core.log
	if len(l.refs) > 10 || l.lastIndex() != 31 {
		t.Errorf("%d of %d entries are kept", len(l.refs), l.lastIndex())
	}
	if term, err := l.Term(l.baseIndex); err != nil || term != 2 {
		t.Errorf("term %d of the last forgotten entry, %v", term, err)
	}
	if _, err := l.Entries(1, 2, 1); err != raft.ErrCompacted {
		t.Errorf("%v", err)
	}
}

func TestTokenBucket(t *testing.T) {
	b := newTokenBucket(10, 2)
	for i, step := range []struct {
		at   time.Duration
		want bool
	}{
		{0, true}, {0, true}, {0, false}, {99e6, false}, {101e6, true}, {50e6, false}, {10e9, true}, {10e9, true}, {10e9, false},
	} {
		fixture.Equal(t, b.tryTake(step.at), step.want, "step", i, "at", step.at)
	}
	if next := b.nextTokenAt(); !b.tryTake(next) || next < 10e9+100e6 {
		t.Errorf("no token at %v", next)
	}
	free := newTokenBucket(-1, 0)
	if !free.tryTake(0) {
		t.Error("a bucket that is off refuses")
	}
}

func TestViewHistory(t *testing.T) {
	v := viewHistory{}
	v.restore(Origin{Views: []ledger.Seqno{1, 1, 36, 43, 43, 58, 73, 73}})
	for s, want := range map[ledger.Seqno]ledger.View{
		1: 2, 35: 2, 36: 3, 42: 3, 43: 5, 57: 5, 58: 6, 73: 8, 99: 8, 0: 0,
	} {
		fixture.Equal(t, v.viewAt(s), want, s, "is in view")
	}
	fixture.Equal(t, fmt.Sprint(v.startsUpTo(80)), "[1 1 36 43 43 58 73 73]")
	fixture.Equal(t, fmt.Sprint(v.startsUpTo(50)), "[1 1 36 43 43]")
	v.truncate(57)
	v.observe(ledger.TxID{View: 9, Seqno: 58})
	fixture.Equal(t, fmt.Sprint(v.startsUpTo(58)), "[1 1 36 43 43 58 58 58 58]")
	t.Log(expectBroken(t, func() { v.observe(ledger.TxID{View: 8, Seqno: 59}) }))
}

func TestPhasesDoNotGoBack(t *testing.T) {
	s := singleLeader(t, 1)
	t.Log(expectBroken(t, func() { s.core.assertTransition(Committed, Open) }))
	t.Log(expectBroken(t, func() { s.core.assertTransition(InLog, Discarded) }))
}

// Damaged entries in memory are detected when they are read.
func TestDamageInMemoryIsNoticed(t *testing.T) {
	s := singleLeader(t, 1)
	s.core.log.findBySeqno(1).entry.Data[segmentHeaderSize] = 9
	t.Log(expectBroken(t, func() { s.core.Entry(2) }))
}

// An entry without content is only valid at the beginning of a view. In place of a segment it would
// be acknowledged, and the segment lost.
func TestAnEmptyEntryOnlyBeginsAView(t *testing.T) {
	n := threeNodes(t)
	n.write(1, 3)
	tried := 0
	for _, m := range n.wire {
		if m.GetType() != raftpb.MsgApp || m.GetTo() != 2 || len(m.GetEntries()) == 0 ||
			len(m.Entries[0].GetData()) == 0 {
			continue
		}
		forged := proto.Clone(m).(*Message)
		forged.Entries[0].Data = nil
		var f *Forged
		if err := n.nodes[2].core.Step(forged); !errors.As(err, &f) {
			t.Errorf("an empty entry in view %d at raft index %d: %v", forged.GetTerm(),
				forged.Entries[0].GetIndex(), err)
		}
		fixture.NoError(t, n.nodes[2].core.Step(proto.Clone(m).(*Message)))
		tried++
	}
	if tried == 0 {
		t.Error("nothing was tried")
	}
}
