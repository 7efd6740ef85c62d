package core

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

type oneSecret struct{ *secret.Secret }

func (o oneSecret) At(ledger.Seqno) (Secret, bool) { return o.Secret, true }

func (oneSecret) Announced(ledger.TxID, ledger.WriteSet) (Secret, bool) { return nil, false }

func testSecret(t testing.TB) oneSecret {
	t.Helper()
	s := fixture.Must(secret.FromBytes(bytes.Repeat([]byte{1}, secret.Size)))(t)
	return oneSecret{s}
}

// harness is a core without goroutines around it: the test carries out its effects.
type harness struct {
	t       testing.TB
	core    *Core
	store   *kv.Store
	now     time.Duration
	slots   []*Slot
	jobs    []*SignJob
	appends []*Append
	verify  []*VerifyJob
	reads   []*ReadJob
	fetch   *Fetch
	sent    []*Message
	wake    time.Duration
	files   fakeLedger
	say     func(format string, args ...any)
}

func newHarness(t testing.TB, change func(*Config)) *harness {
	t.Helper()
	s := &harness{t: t, store: kv.NewMemory(), say: func(string, ...any) {}}
	cfg := Config{ID: 1, State: s.store, Secrets: testSecret(t), Trace: func(e SegmentEvent) {
		last := "..."
		if e.Last != 0 {
			last = fmt.Sprint(e.Last)
		}
		s.say("segment %d-%s of view %d: %v -> %v", e.First, last, e.View, e.From, e.To)
	}}
	if change != nil {
		change(&cfg)
	}
	c := fixture.Must(New(cfg))(t)
	s.core = c
	return s
}

// takeEffects collects the requests of the core, and checks whether a segment should close.
func (s *harness) takeEffects() {
	for s.core.MayCloseSegment() || !s.core.HasNoEffects() {
		s.core.CloseSegmentIfDue(s.now)
		e := s.core.TakeEffects()
		s.appends = append(s.appends, e.Appends...)
		s.verify = append(s.verify, e.Verify...)
		s.reads = append(s.reads, e.Reads...)
		s.sent = append(s.sent, e.Messages...)
		if e.Fetch != nil {
			s.say("to fetch: %d to %d from node %d", e.Fetch.From,
				e.Fetch.To.Last.Seqno, e.Fetch.Peer)
			s.fetch = e.Fetch
		}
		if e.Sign != nil {
			s.say("to the signer: the root for %v", e.Sign.ID)
			s.jobs = append(s.jobs, e.Sign)
		}
		if e.WakeAt != 0 {
			s.wake = e.WakeAt
			s.say("wake at %v", e.WakeAt)
		}
		if !e.Committed.IsZero() {
			s.say("committed %v", e.Committed)
		}
		if e.GroupChanged {
			s.say("the group is %s", showGroup(s.core.Group()))
		}
		for _, id := range e.Snapshots {
			s.say("a snapshot is due at %v", id)
		}
		for _, ch := range e.Done {
			close(ch)
		}
	}
}

// ackAppends acknowledges the oldest n appends, or all if n is negative.
func (s *harness) ackAppends(n int) {
	for ; n != 0 && len(s.appends) > 0; n-- {
		a := s.appends[0]
		s.appends = s.appends[1:]
		if a.Truncate {
			s.say("the ledger files are cut after %d", a.TruncateTo)
		}
		s.files.applyAppend(s.t, a)
		s.core.Appended(a)
		s.takeEffects()
	}
}

// finishVerification returns the oldest verification. A fake signature is the hash of the signed
// data.
func (s *harness) finishVerification() {
	j := s.verify[0]
	s.verify = s.verify[1:]
	der := sha256.Sum256(j.Root[:])
	want := `"` + base64.StdEncoding.EncodeToString(der[:]) + `"`
	if len(j.Writes) != 3 || string(j.Writes[0].Writes[0].Value) != want {
		s.t.Fatalf("the signature at %v is not one over the root that is to be verified", j.ID)
	}
	s.core.Verified(j)
	s.takeEffects()
}

// elect makes a single core lead.
func (s *harness) elect() {
	s.core.Campaign()
	s.takeEffects()
	s.ackAppends(-1)
}

func (s *harness) submit(name, key, value string, options Request) (ledger.TxID, error) {
	tx := s.store.Begin()
	defer tx.Release()
	tx.Map(name).Put([]byte(key), []byte(value))
	options.Tx = tx
	return s.submitTx(options)
}

func (s *harness) submitTx(r Request) (ledger.TxID, error) {
	r.Writes = r.Tx.WriteSet()
	r.Size = ledger.EntrySize(r.Writes)
	slot, err := s.core.Sequence(&r)
	if err != nil {
		return ledger.TxID{}, err
	}
	id := slot.ID()
	s.slots = append(s.slots, slot)
	s.takeEffects()
	return id, nil
}

// seal seals the oldest n slots, or all.
func (s *harness) seal(n int) {
	for ; n != 0 && len(s.slots) > 0; n-- {
		fixture.Check(s.t, s.slots[0].Seal())
		s.slots = s.slots[1:]
	}
	s.core.Fold()
	s.takeEffects()
}

// sign returns the oldest signing job.
func (s *harness) sign() {
	if len(s.jobs) == 0 {
		s.say("nothing is with the signer")
		return
	}
	j := s.jobs[0]
	s.jobs = s.jobs[1:]
	der := sha256.Sum256(j.Root[:])
	fixture.Check(s.t, j.Seal(NodeSignature{NodeID: "n", CertPEM: "c", DER: der[:]}, der[:]))
	s.core.Signed(j)
	s.takeEffects()
}

// runUntilIdle carries out everything until nothing is left.
func (s *harness) runUntilIdle() {
	s.takeEffects()
	for len(s.slots) > 0 || len(s.jobs) > 0 || len(s.appends) > 0 ||
		len(s.verify) > 0 || s.wake > s.now {
		s.seal(-1)
		for len(s.jobs) > 0 {
			s.sign()
		}
		s.ackAppends(-1)
		for len(s.verify) > 0 {
			s.finishVerification()
		}
		if s.wake > s.now {
			s.now = s.wake
			s.core.Wake(s.now)
			s.takeEffects()
		}
	}
}

// fakeLedger has the ledger files of a node: entry n is at n-1.
type fakeLedger [][]byte

func (f *fakeLedger) applyAppend(t testing.TB, a *Append) {
	if a.Truncate {
		*f = (*f)[:min(a.TruncateTo, uint64(len(*f)))]
	}
	for _, b := range a.Segments {
		for len(b) > 0 {
			h := fixture.Must(ledger.ParseHeader(b))(t)
			f.add(t, b[:h.Total()])
			b = b[h.Total():]
		}
	}
}

func (f *fakeLedger) add(t testing.TB, raw []byte) {
	e, err := ledger.ParseEntry(raw)
	if err != nil || e.Seqno != uint64(len(*f))+1 {
		t.Fatalf("after %d entries the files get %v, %v", len(*f), e.ID(), err)
	}
	*f = append(*f, bytes.Clone(raw))
}

// read returns the entries from one seqno to another, back to back.
func (f *fakeLedger) read(first, last ledger.Seqno) (b []byte) {
	for _, raw := range (*f)[first-1 : last] {
		b = append(b, raw...)
	}
	return b
}

func showGroup(g Group) string {
	s := show(g.Voters)
	if g.Joint() {
		s += ", and until all know it also " + show(g.Outgoing)
	}
	return s
}

func show(ids []uint64) string { return strings.Trim(fmt.Sprint(ids), "[]") }
