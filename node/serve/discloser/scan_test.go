package discloser

import (
	"bytes"
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/disclosure"
	"concordat/ledger/receipt"
	"concordat/ledger/txtime"
	"concordat/node/serve/timeline"
	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
)

// The period has the seconds 2 and 3.
var scope = disclosure.Scope{Table: "t", From: time.Unix(2, 0), To: time.Unix(4, 0)}

// memoryLedger has nil for an entry that cannot be read.
type memoryLedger struct {
	entries  []ledger.WriteSet
	lost     ledger.Seqno
	timeline *timeline.Timeline // nil for one that knows nothing
	reads    int
}

func (l *memoryLedger) Bounds() (lost, committed ledger.Seqno) {
	return l.lost, uint64(len(l.entries))
}

func (l *memoryLedger) Scan(_ context.Context, first, last ledger.Seqno,
	f func(ledger.TxID, ledger.WriteSet) bool) error {
	for s := first; s <= last; s++ {
		if l.entries[s-1] == nil {
			return errors.New("no such file")
		}
		l.reads++
		if !f(ledger.TxID{View: 2, Seqno: s}, l.entries[s-1]) {
			break
		}
	}
	return nil
}

// makeSignatures returns a signature for each of the seconds 1 to 4, after one without a time.
func makeSignatures(t *testing.T) []ledger.WriteSet {
	identity, id := notary.NewIdentity(t), ledger.TxID{View: 2, Seqno: 2}
	list := []ledger.WriteSet{identity.Sign(t, id, ledger.Digest{1}, nil)[1:]}
	for second := range uint64(4) {
		signed := fixture.Must(cose.SignRoot(cryptorand.Reader, identity.Service,
			cose.RootHeader{TxID: id, IssuedAt: second + 1}, ledger.Digest{1}))(t)
		list = append(list, append(ledger.WriteSet{notary.Row(receipt.COSESignaturesTable,
			ledger.SingleKey, string(receipt.MarshalCOSERow(signed)))}, list[0]...))
	}
	return list
}

// randomLedger has a clock that jumps both ways. It also returns the rows of the period.
func randomLedger(r *rand.Rand, signatures []ledger.WriteSet) (*memoryLedger, []disclosure.Row) {
	l, rows := new(memoryLedger), []disclosure.Row{}
	for range 12 {
		signature := signatures[r.IntN(len(signatures))]
		at, _ := receipt.SignedAt(signature)
		for range r.IntN(4) {
			changes, writes := ledger.MapWrites{Name: "t"}, r.IntN(5)
			for i := range writes + r.IntN(3) {
				row := disclosure.Row{
					View: 2, Seqno: uint64(len(l.entries) + 1), SignedAt: at.UTC(),
					Key: []byte{byte(i)}, Removed: i >= writes,
				}
				if row.Removed {
					changes.Removes = append(changes.Removes, row.Key)
				} else {
					row.Value = fmt.Append(nil, r.Int())
					changes.Writes = append(changes.Writes,
						ledger.Write{Key: row.Key, Value: row.Value})
				}
				if at.Unix() == 2 || at.Unix() == 3 {
					rows = append(rows, row)
				}
			}
			l.entries = append(l.entries, ledger.WriteSet{changes, notary.Row("t2", "k", "v")})
		}
		l.entries = append(l.entries, signature)
	}
	return l, rows
}

// readResult is what all pages of a ledger have together.
type readResult struct {
	rows   []disclosure.Row
	gaps   []disclosure.Gap
	steps  []txtime.Step
	bodies []byte
	err    error
}

// readAll is the same for the same seed, even in its salts.
func readAll(t *testing.T, l *memoryLedger, seed uint64, allowGaps bool) readResult {
	r, result := rand.New(rand.NewPCG(seed, 1)), readResult{rows: []disclosure.Row{}}
	request := disclosure.Request{Start: disclosure.Position{Seqno: 1}, AllowGaps: allowGaps}
	for range 1000 {
		s := scanner{
			ledger: l, random: rand.NewChaCha8([32]byte{}), maxBytes: 1 + r.IntN(2000),
			isLate:   func() bool { return r.IntN(4) == 0 },
			timeline: cmp.Or(l.timeline, new(timeline.Timeline)),
		}
		p, err := s.readPage(t.Context(), scope, &request)
		if result.err = err; err != nil {
			return result
		}
		if p.Next == p.Start || p.Size() > s.maxBytes+200 || p.Previous.Seqno != request.Previous {
			t.Fatalf("seed %d: a page of %d bytes: %+v", seed, p.Size(), p.Header)
		}
		body, _, err := p.Encode()
		fixture.Check(t, err)
		result.bodies = append(result.bodies, body...)
		for _, line := range slices.Collect(bytes.Lines(body))[1:] {
			var row disclosure.Row
			fixture.Decode(t, line, &row)
			fixture.Equal(t, len(row.Salt), 16)
			row.Salt = nil
			result.rows = append(result.rows, row)
		}
		if p.Gap != nil {
			result.gaps = append(result.gaps, *p.Gap)
		}
		result.steps = append(result.steps, p.Steps...)
		if p.IsLast() {
			return result
		}
		request.Start, request.Previous = p.Next, p.Signature.Seqno
	}
	t.Fatalf("seed %d: the pages do not end", seed)
	return result
}

func (r *readResult) isInGap(seqno ledger.Seqno) bool {
	return slices.ContainsFunc(r.gaps,
		func(g disclosure.Gap) bool { return g.First <= seqno && seqno <= g.Last })
}

func TestPagesHaveExactlyTheRowsOfThePeriod(t *testing.T) {
	signatures := makeSignatures(t)[1:]
	for seed := range uint64(100) {
		l, want := randomLedger(rand.New(rand.NewPCG(seed, 0)), signatures)
		got := readAll(t, l, seed, false)
		fixture.Check(t, got.err, seed)
		fixture.DeepEqual(t, got.rows, want, seed)
		fixture.Equal(t, len(got.gaps), 0, seed)

		// Not even the bounds of the pages tell of other rows.
		for i, writes := range l.entries {
			if slices.ContainsFunc(want,
				func(r disclosure.Row) bool { return r.Seqno == uint64(i+1) }) {
				l.entries[i] = writes[:1]
			} else if !receipt.IsSignature(writes) {
				l.entries[i] = ledger.WriteSet{}
			}
		}
		fixture.Equal(t, string(readAll(t, l, seed, false).bodies), string(got.bodies), seed)
	}
}

func TestEachMissingRowIsInANamedGap(t *testing.T) {
	signatures := makeSignatures(t)
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		l, want := randomLedger(r, signatures)
		l.lost = r.Uint64N(4)
		clear(l.entries[:l.lost])
		for range 2 {
			first := 4 + r.IntN(len(l.entries)-5)
			clear(l.entries[first:min(first+1+r.IntN(6), len(l.entries)-1)])
		}
		fixture.Fails(t, readAll(t, l, seed, false).err, "cannot be read", seed)

		got := readAll(t, l, seed, true)
		fixture.Check(t, got.err, seed)
		fixture.DeepEqual(t, got.rows,
			slices.DeleteFunc(want, func(r disclosure.Row) bool { return got.isInGap(r.Seqno) }),
			seed)
		for i, writes := range l.entries {
			_, dated := receipt.SignedAt(writes)
			if writes == nil || receipt.IsSignature(writes) && !dated {
				fixture.Equal(t, got.isInGap(uint64(i+1)), true, seed, i)
			}
		}
	}
}

func TestAGapIsNoLongerThanItsFault(t *testing.T) {
	signature, write := makeSignatures(t)[2], ledger.WriteSet{notary.Row("t", "k", "v")}
	l := &memoryLedger{lost: 1, entries: []ledger.WriteSet{
		nil, write, signature, write, nil, nil, nil, nil, write, write, write, signature,
	}}
	fixture.SlicesEqual(t, readAll(t, l, 0, true).gaps, []disclosure.Gap{
		{First: 1, Last: 1, Reason: "lost"}, {First: 4, Last: 8, Reason: "unreadable"},
	})
	l.entries = l.entries[:8]
	fixture.Fails(t, readAll(t, l, 0, true).err, "transaction 5 cannot be read")
}

func TestAHugeRowIsNamedAndHidesNoOther(t *testing.T) {
	l := &memoryLedger{entries: []ledger.WriteSet{
		{notary.Row("t", "k", string(make([]byte, disclosure.MaxRowBytes)))},
		{notary.Row("t", "k", "v")}, makeSignatures(t)[2],
	}}
	rows := readAll(t, l, 0, false).rows
	fixture.Equal(t, rows[0].TooLarge && rows[0].Value == nil, true)
	fixture.Equal(t, string(rows[1].Value), "v")
}
