// Package timeline knows the parts of the committed ledger whose times are in order, so that a
// period can be found there by a binary search. Older primaries kept no order, so none is assumed:
// a part counts only after a node has seen all of it. The package starts no goroutine.
package timeline

import (
	"cmp"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/txtime"
)

// Table has one row with the runs that a primary knew. The evidence of each snapshot writes it, so
// a node that starts from the snapshot need not read the ledger before that.
const Table = "ccf.internal.concordat.timeline"

// maxRuns bounds a timeline, which forgets its shortest runs.
const maxRuns = 128

// Run is a part of the ledger that ends with a signature, and in which the times rise from From to
// To without a txtime.Step.
type Run struct {
	First ledger.Seqno `json:"first"`
	Last  ledger.Seqno `json:"last"`
	From  time.Time    `json:"from"`
	To    time.Time    `json:"to"`
}

// Timeline is safe for concurrent use. The zero value knows nothing.
type Timeline struct {
	commits txtime.SegmentReader // owned by the caller of Committed

	mu   sync.Mutex
	runs []Run // in order, and apart
}

// Committed takes each transaction that commits.
func (t *Timeline) Committed(id ledger.TxID, ws ledger.WriteSet) {
	if s, ends := t.commits.Add(id.Seqno, ws); ends {
		t.Observe(s)
	}
}

// Observe takes a committed segment.
func (t *Timeline) Observe(s txtime.Segment) {
	if s.Step == nil && !s.SignedAt.IsZero() {
		t.add(Run{s.First, s.Last, s.SignedAt, s.SignedAt})
	}
}

func (t *Timeline) add(r Run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at, _ := slices.BinarySearchFunc(t.runs, r, func(a, b Run) int {
		return cmp.Compare(a.First, b.First)
	})
	t.runs = joinRuns(slices.Insert(t.runs, at, r))
	if len(t.runs) > maxRuns {
		// The run that has just grown stays, or it could never become long.
		others := slices.DeleteFunc(slices.Clone(t.runs), func(o Run) bool { return o.has(r.Last) })
		shortest := slices.MinFunc(others,
			func(a, b Run) int { return cmp.Compare(a.Last-a.First, b.Last-b.First) })
		t.runs = slices.DeleteFunc(t.runs, func(o Run) bool { return o == shortest })
	}
}

// joinRuns joins sorted runs that overlap, or that follow each other in both seqno and time.
func joinRuns(runs []Run) []Run {
	joined := runs[:1]
	for _, r := range runs[1:] {
		switch last := &joined[len(joined)-1]; {
		case r.First > last.Last+1, r.First > last.Last && r.From.Before(last.To):
			joined = append(joined, r)
		case r.Last > last.Last:
			last.Last, last.To = r.Last, r.To
		}
	}
	return joined
}

func (r Run) has(seqno ledger.Seqno) bool { return r.First <= seqno && seqno <= r.Last }

// Find returns the run that has a transaction, or the zero Run.
func (t *Timeline) Find(seqno ledger.Seqno) Run {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.IndexFunc(t.runs, func(r Run) bool { return r.has(seqno) }); i >= 0 {
		return t.runs[i]
	}
	return Run{}
}

// Load adds the runs of the table. They are about committed transactions, so they hold even if the
// row is rolled back.
func (t *Timeline) Load(tx *kv.Tx) {
	row, _ := tx.Map(Table).Peek([]byte(ledger.SingleKey))
	var runs []Run
	if json.Unmarshal(row, &runs) == nil {
		for _, r := range runs {
			t.add(r)
		}
	}
}

// Store writes all known runs to the table. It adds no dependency.
func (t *Timeline) Store(tx *kv.Tx) {
	t.Load(tx)
	t.mu.Lock()
	defer t.mu.Unlock()
	if row, err := json.Marshal(t.runs); err == nil { // it fails for a time after the year 9999
		tx.Map(Table).Put([]byte(ledger.SingleKey), row)
	}
}
