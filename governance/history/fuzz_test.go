package history_test

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"
	"unicode/utf8"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/tests/fixture"
)

// Offsets in an entry, see ledger.ParseEntry.
const (
	publicSize = ledger.HeaderSize + ledger.TagSize + ledger.IVSize // length of the public domain
	publicAt   = publicSize + 8
	mapsAt     = publicAt + 1 + 8 + 32 + 32 + 8
)

// withMaps returns an entry with other public tables.
func withMaps(raw, maps []byte) []byte {
	out := append(slices.Clone(raw[:mapsAt]), maps...)
	binary.LittleEndian.PutUint64(out[publicSize:], uint64(len(out)-publicAt))
	word := binary.LittleEndian.Uint64(out) & 0xffff
	binary.LittleEndian.PutUint64(out, word|uint64(len(out)-ledger.HeaderSize)<<16)
	return out
}

// foldEntries returns the state after a list of entries as one write set. It leaves out the
// constitution, because the fuzzer would spend its time on shortening it.
func foldEntries(t testing.TB, entries [][]byte) (ws ledger.WriteSet) {
	t.Helper()
	for _, raw := range entries {
		for _, m := range fixture.Must(ledger.ParseEntry(raw))(t).Public.Writes {
			if m.Name == tables.Constitution {
				continue
			}
			for _, w := range m.Writes {
				ws = set(ws, m.Name, string(w.Key), w.Value)
			}
			for _, k := range m.Removes {
				ws = set(ws, m.Name, string(k), nil)
			}
		}
	}
	return ws
}

// FuzzHistory reads a ledger of two entries. Whatever they hold, the reader does not crash, and all
// its text can be printed.
func FuzzHistory(f *testing.F) {
	w := newWorld(f)
	playProposals(w, "", nil)
	for i := 1; i < len(w.entries); i++ {
		f.Add(ledger.AppendMaps(nil, foldEntries(f, w.entries[:i]), true), w.entries[i][mapsAt:])
	}
	f.Fuzz(readTwo)
}

// TestMutatedEntries does the fuzzer's work on a small scale, with the same mutations each time.
func TestMutatedEntries(t *testing.T) {
	w := newWorld(t)
	playProposals(w, "", nil)
	random := rand.New(rand.NewPCG(1, 2))
	for i := 1; i < len(w.entries); i++ {
		parts := [2][]byte{
			ledger.AppendMaps(nil, foldEntries(t, w.entries[:i]), true), w.entries[i][mapsAt:],
		}
		for range 60 {
			var spoilt [2][]byte
			for k := range parts {
				spoilt[k] = slices.Clone(parts[k])
				for range random.IntN(3) + k {
					spoilt[k][random.IntN(len(spoilt[k]))] =
						"\x00\x1b\xff{}\"[,0aA-"[random.IntN(12)]
				}
			}
			readTwo(t, spoilt[0], spoilt[1])
		}
	}
}

// readTwo reads a ledger of two entries with these tables.
func readTwo(t *testing.T, first, second []byte) {
	r := history.New(nil)
	for i, maps := range [][]byte{first, second} {
		e, err := ledger.ParseEntry(withMaps(frames[i], maps))
		if err != nil {
			return // not a ledger entry at all
		}
		ev, err := r.Entry(context.Background(), e)
		if err != nil {
			t.Fatal(err)
		}
		if ev == nil {
			continue
		}
		for _, s := range slices.Concat(ev.Effects, ev.Discrepancies, ev.Remarks, ev.Actions) {
			checkLine(t, s)
		}
		checkLine(t, ev.Member+ev.MemberID+ev.Proposal+ev.State+ev.Vote)
	}
}

// frames are two entries without tables.
var frames = [2][]byte{frame(1), frame(2)}

func frame(seqno uint64) []byte {
	b := make([]byte, mapsAt)
	b[0] = 1 // version
	for _, at := range []int{ledger.HeaderSize + ledger.TagSize, publicAt + 1} {
		binary.LittleEndian.PutUint64(b[at:], seqno)
	}
	b[ledger.HeaderSize+ledger.TagSize+8] = 2 // view
	b[publicAt] = byte(ledger.TypeWriteSetWithCommitEvidenceAndClaims)
	return b
}

// maxPrinted is the limit of an event's text, escapes included.
const maxPrinted = 10 * 400

func checkLine(t *testing.T, s string) {
	t.Helper()
	if len(s) > maxPrinted {
		t.Errorf("a line of %d bytes", len(s))
	}
	for _, r := range s {
		if r < ' ' || r == 0x7f || r == utf8.RuneError || r == 0x9b {
			t.Fatalf("%q can steer a terminal", s)
		}
	}
}
