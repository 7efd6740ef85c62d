package erasure

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// testNode never punctures its ring, like one whose host has put the first file back.
type testNode struct {
	*kv.Store
	keys   Keys
	random *rand.ChaCha8
}

func newTestNode() *testNode {
	return &testNode{kv.NewMemory(), Keys{Ring: keyring.NewRing(keyring.Secret{1})},
		rand.NewChaCha8([32]byte{})}
}

func (n *testNode) Keys(*kv.Tx) (*Keys, ledger.View, error) { return &n.keys, 2, nil }

func (n *testNode) CommittedID(seqno ledger.Seqno) (ledger.TxID, bool) {
	return ledger.TxID{View: 2, Seqno: seqno}, seqno <= n.Committed()
}

func (n *testNode) begin() *Session {
	return &Session{Node: n, Tx: n.Begin(), Random: n.random,
		Now: func() (int64, error) { return 5000, nil }}
}

func (n *testNode) apply(s *Session) *Session {
	n.Apply(ledger.TxID{View: 2, Seqno: n.Head().Seqno + 1}, s.Tx.WriteSet())
	s.Tx.Release()
	return n.begin()
}

// ann and bob have the same stripe.
var ann, bob = SubjectID{0, 1}, SubjectID{0, 2}

func seal(t testing.TB, s *Session, id SubjectID, text string) []byte {
	return fixture.Must(s.Seal(id, []byte(text)))(t)
}

func open(s *Session, sealed []byte) string {
	switch value, ok, err := s.Open(sealed); {
	case err != nil:
		return "refused"
	case !ok:
		return "erased"
	default:
		return string(value)
	}
}

func TestASubjectThatReturnsGetsANewKey(t *testing.T) {
	n := newTestNode()
	s := n.begin()
	before, other := seal(t, s, ann, "before"), seal(t, s, bob, "")
	fixture.Equal(t, len(other), Overhead)
	fixture.Equal(t, s.RequiredView(), 2)
	s = n.apply(s)
	fixture.Equal(t, bytes.Equal(seal(t, s, ann, "before"), before), false, "equal values look alike")
	fixture.Equal(t, s.Tx.Wrote() || s.RequiredView() != 0, false, "for a known subject")
	fixture.Equal(t, open(s, before), "before")
	fixture.Returns(s.Erase(ann))(t, true)
	fixture.Returns(s.Erase(ann))(t, false)
	fixture.Equal(t, open(s, before), "erased")
	after := seal(t, s, ann, "after")
	s = n.apply(s)
	fixture.Equal(t, open(s, before)+","+open(s, after)+","+open(s, other), "erased,after,")
}

func TestARunThatIsNotSequencedLeavesNoKey(t *testing.T) {
	n := newTestNode()
	dropped := seal(t, n.begin(), ann, "dropped")
	s := n.begin()
	fixture.Equal(t, open(s, dropped), "erased")
	seal(t, s, ann, "under the same leaf")
	fixture.Equal(t, open(s, dropped), "refused")
}

func TestASealConflictsWithAnErasure(t *testing.T) {
	n := newTestNode()
	s := n.begin()
	seal(t, s, ann, "")
	s, late := n.apply(s), n.begin()
	late.Tx.Map("app").Put([]byte("key"), seal(t, late, ann, "late"))
	fixture.Equal(t, n.Conflicts(late.Tx), false)
	fixture.Returns(s.Erase(ann))(t, true)
	n.apply(s)
	fixture.Equal(t, n.Conflicts(late.Tx), true)
}

func TestAValueOfSeveralSubjectsEndsWithEach(t *testing.T) {
	for _, erased := range []SubjectID{ann, bob} {
		s := newTestNode().begin()
		seal(t, s, ann, "")
		seal(t, s, bob, "")
		both, _, err := s.SealForTouched([]byte("both"))
		fixture.Equal(t, open(s, both), "both", err)
		fixture.Returns(s.Erase(erased))(t, true)
		seal(t, s, erased, "")
		fixture.Equal(t, open(s, both), "erased")
		_, ok, _ := s.SealForTouched(nil)
		fixture.Equal(t, ok, false, "sealed under the new key")
	}
	s := newTestNode().begin()
	for i := range MaxTouched + 2 {
		seal(t, s, fixture.Must(s.SubjectID(fmt.Sprint(i)))(t), "")
		if i+1 >= MaxTouched {
			_, ok, _ := s.SealForTouched(nil)
			fixture.Equal(t, ok, i+1 == MaxTouched, i+1, "subjects")
		}
	}
}

func TestRefusals(t *testing.T) {
	s := newTestNode().begin()
	for _, name := range []string{"", strings.Repeat("x", MaxSubjectSize+1)} {
		fixture.Fails(t, fixture.Err(s.SubjectID(name)), ErrSubject)
	}
	seal(t, s, ann, "")
	s.ReadOnly = true
	seal(t, s, ann, "")
	fixture.Fails(t, fixture.Err(s.Seal(bob, nil)), ErrReadOnly)
	fixture.Fails(t, fixture.Err(s.Erase(ann)), ErrReadOnly)
}

func TestAtTheLimitOnlyNewSubjectsAreRefused(t *testing.T) {
	n := newTestNode()
	s := n.begin()
	n.keys.Census.Store(&Census{Subjects: MaxSubjects - 1})
	seal(t, s, ann, "")
	fixture.Fails(t, fixture.Err(s.Seal(bob, nil)), ErrFull)
	seal(t, s, ann, "")
	Puncture{Erasures: 1e9}.append(s.Tx, nil)
	fixture.Returns(s.Erase(ann))(t, true)
	next := TakeCensus(s.Tx, 0)
	next.Subjects = MaxSubjects - 1
	n.keys.Census.Store(next)
	seal(t, s, bob, "")
}

// Each subject is alone in its subtree then, and each stripe has one unused subtree of each height.
func TestTheLargestRingFitsIntoAFile(t *testing.T) {
	size := func(subjects uint64) int {
		gaps := keyring.Spans{{From: 2 * subjects, To: keyring.Leaves}}
		for leaf := range subjects {
			gaps = gaps.Union(keyring.Span{From: 2 * leaf, To: 2*leaf + 1})
		}
		file := keyring.File{Ring: keyring.NewRing(keyring.Secret{}).Puncture(gaps)}
		return len(file.Seal(keyring.Secret{}))
	}
	largest := size(0) + (size(100)-size(99))*(MaxSubjects+stripes*(epochBits+counterBits))
	fixture.Equal(t, largest < keyring.MaxFileSize, true, largest)
}

func TestStatusSaysNoMoreThanIsTrue(t *testing.T) {
	status := func(s *Session, id SubjectID) Status { return fixture.Must(s.Status(id))(t) }
	n := newTestNode()
	s := n.begin()
	seal(t, s, ann, "")
	seal(t, s, bob, "")
	s = n.apply(s)
	fixture.Equal(t, status(s, ann), Status{State: None, HasKey: true})
	fixture.Returns(s.Erase(bob))(t, true)
	undone := n.apply(s)
	n.Rollback(1)

	s = n.begin()
	fixture.Returns(s.Erase(ann))(t, true)
	fixture.Equal(t, status(s, ann), Status{State: Pending, ErasedAt: 5000})
	s = n.apply(s)
	fixture.Equal(t, status(s, ann).State, Pending)
	n.Commit(2)
	fixture.Equal(t, status(undone, bob).State, Pending, "another transaction has its seqno")
	want := Status{State: Committed, ErasedAt: 5000, Transaction: ledger.TxID{View: 2, Seqno: 2}}
	RecordCompletion(s.Tx, keyring.ReadGeneration(s.Tx)-1, 6000)
	fixture.Equal(t, status(s, ann), want)
	RecordCompletion(s.Tx, keyring.ReadGeneration(s.Tx), 7000)
	want.State, want.CompletedAt = Complete, 7000
	fixture.Equal(t, status(s, ann), want)
	seal(t, s, ann, "")
	want.HasKey = true
	fixture.Equal(t, status(s, ann), want)
}

func FuzzOpen(f *testing.F) {
	s := newTestNode().begin()
	sealed := seal(f, s, ann, "value")
	f.Add(sealed)
	for i := range sealed {
		changed := bytes.Clone(sealed)
		changed[i] ^= 2
		f.Add(changed)
		f.Add(sealed[:i])
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		_, ok, _ := s.Open(input)
		fixture.Equal(t, ok, bytes.Equal(input, sealed))
	})
}
