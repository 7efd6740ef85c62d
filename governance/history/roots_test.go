package history

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"testing"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/tests/fixture"
)

// TestRoots: the root after each of the last entries is known, and no older one is, whether or not
// the leaves were trimmed or saved before.
func TestRoots(t *testing.T) {
	const n = retainedRoots
	r, tree := newRootHistory(), merkle.New()
	asked := []int{n + 100, 3*n - 1, 3*n + 100, 4*n - 2, 4 * n}
	after := map[int]ledger.Digest{}
	for entries := 1; len(asked) > 0; entries++ {
		leaf := sha256.Sum256(binary.LittleEndian.AppendUint64(nil, uint64(entries)))
		tree.Append(leaf)
		if r.appendLeaf(leaf); len(r.leaves) > 2*n {
			t.Fatalf("%d leaves after %d entries", len(r.leaves), entries)
		}
		for _, at := range asked {
			if age := at - entries; age <= 1 || age == n || age == n+1 {
				after[entries] = tree.Root()
			}
		}
		if entries < asked[0] {
			continue
		}
		if asked = asked[1:]; len(asked) > 1 {
			saving := New(nil)
			saving.roots, saving.state.head = r, ledger.TxID{View: 2, Seqno: uint64(entries)}
			r = fixture.Must(Resume(fixture.Must(saving.Save())(t), nil))(t).roots
		}
		for _, age := range []int{0, 1, n, n + 1} {
			at := entries - age
			if r.containsFunc(func(root ledger.Digest) bool { return root == after[at] }) !=
				(age <= n) ||
				!r.mayHaveRoot(uint64(at+1), after[at].Hex()) ||
				r.mayHaveRoot(uint64(at+1), "other") != (age > n) {
				t.Errorf("the root after %d of %d entries", at, entries)
			}
		}
	}
}

func TestLeavesInTheJSONAreResumed(t *testing.T) {
	r := New(nil)
	r.roots.appendLeaf(ledger.Digest{7})
	r.state.head = ledger.TxID{View: 2, Seqno: 1}
	line, leaves, _ := bytes.Cut(fixture.Must(r.Save())(t), []byte("\n"))
	earlier := fmt.Appendf(nil, `{"leaves":%q,%s`, base64.StdEncoding.EncodeToString(leaves), line[1:])
	fixture.Equal(t, fixture.Must(Resume(earlier, nil))(t).roots.currentTree().Root(),
		r.roots.currentTree().Root())
}

// TestOnlyAFittingTableIsAdopted: a table saves hashing, and never changes a root.
func TestOnlyAFittingTableIsAdopted(t *testing.T) {
	leaves, other := []ledger.Digest{{1}, {2}, {3}}, merkle.Frontier{}
	other.Append(ledger.Digest{9})
	table := func(peaks merkle.Frontier, leaves ...ledger.Digest) *merkle.Table {
		return fixture.Must(merkle.NewTable(peaks, leaves))(t)
	}
	fitting := table(merkle.New(), leaves...)
	for i, given := range []*merkle.Table{
		fitting, nil, table(other, leaves...), table(merkle.New(), leaves[:2]...),
		table(merkle.New(), leaves[0], leaves[2], leaves[1]),
	} {
		r := newRootHistory()
		for _, leaf := range leaves {
			r.appendLeaf(leaf)
		}
		r.adoptTable(given)
		if (len(r.unhashedLeaves()) == 0) != (given == fitting) || r.currentTree().Root() !=
			fitting.Root() {
			t.Errorf("table %d", i)
		}
	}
}

// TestMadeUpProposals: the search for a root that does not exist ends after a while.
func TestMadeUpProposals(t *testing.T) {
	r, tried := newRootHistory(), 0
	for i := range 10 {
		r.appendLeaf(ledger.Digest{byte(i)})
	}
	for range 3 * maxMisses {
		r.containsFunc(func(ledger.Digest) bool { tried++; return false })
	}
	if want := 3*maxMisses + 10*maxMisses; tried != want {
		t.Errorf("%d roots tried, want %d", tried, want)
	}
}

// TestMemory: the memory in use does not grow with the ledger.
func TestMemory(t *testing.T) {
	r := New(nil)
	view := ledger.View(2)
	ws := ledger.WriteSet{{
		Name: "public:app", Writes: []ledger.Write{{Key: []byte("k"), Value: make([]byte, 1000)}},
	}}
	for i := range uint64(20 * flushIntervalEntries) {
		e := &ledger.Entry{
			Raw: make([]byte, 64), View: view, Seqno: i + 1,
			Public: ledger.Public{Seqno: i + 1, Writes: ws},
		}
		if _, err := r.Entry(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	if s := r.state.store.Stats(); s.Keys != 0 || s.OverlayBytes > flushIntervalEntries*1000 {
		t.Errorf("after %d entries of an application: %+v", 20*flushIntervalEntries, s)
	}
}

func TestTheLeavesOfALongLedgerTakeAConstantRoom(t *testing.T) {
	r := newRootHistory()
	for entries := range 3 * retainedRoots {
		r.appendLeaf(ledger.Digest{})
		if entries%50_000 == 0 {
			r.trimLeaves()
		}
		if entries > retainedRoots && cap(r.leaves) != 2*retainedRoots {
			t.Fatalf("there is room for %d leaves after %d entries", cap(r.leaves), entries)
		}
	}
}
