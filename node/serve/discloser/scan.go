// scan.go fills one page from the ledger. It has no clock and no files of its own.

package discloser

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"concordat/ledger"
	"concordat/ledger/disclosure"
	"concordat/ledger/receipt"
	"concordat/ledger/txtime"
	"concordat/node/serve/timeline"
)

// rowOverhead is about what the line of a row has beside its key and value, in bytes.
const rowOverhead = 128

// Ledger has the committed transactions; *history.Cache is one.
type Ledger interface {
	Scan(ctx context.Context, first, last ledger.Seqno,
		f func(ledger.TxID, ledger.WriteSet) bool) error
	Bounds() (lost, committed ledger.Seqno)
}

var errNotInLedger = errors.New("start or previous is no place in the committed ledger")

// unreadableError names the first transaction that a page needs and the node cannot read.
type unreadableError struct {
	seqno ledger.Seqno
	cause error
}

func (e *unreadableError) Error() string {
	return fmt.Sprintf("transaction %d cannot be read: %v", e.seqno, e.cause)
}

// scanner fills one page. A transaction gets its time from the next signature, so the rows of a
// segment are pending until that is read. It skips only within a run of the timeline.
//
// Invariant: the page is true up to page.Next, and depends on no row outside the period.
type scanner struct {
	ledger   Ledger
	timeline *timeline.Timeline
	random   io.Reader
	// maxBytes is about the size of a full page. Once isLate, it ends at the next signature.
	maxBytes int
	isLate   func() bool

	page disclosure.Page
	// unread is the first seqno that was not visited.
	unread   ledger.Seqno
	pending  pendingRows
	err      error // that ended the visits
	segments txtime.SegmentReader
	// wantsSkip has ended the visits. The last search went up to searched, from before the period
	// or from after it.
	wantsSkip      bool
	searched       ledger.Seqno
	searchedBefore bool
}

// pendingRows are the rows of a segment whose time is not known yet.
type pendingRows struct {
	rows  []disclosure.Row
	bytes int
	// overflow is the first row for which the page has no room, or zero.
	overflow disclosure.Position
}

// readPage returns the page that begins where the request says. Each page ends after its start.
func (s *scanner) readPage(ctx context.Context, scope disclosure.Scope,
	request *disclosure.Request) (*disclosure.Page, error) {
	lost, committed := s.ledger.Bounds()
	start, p := request.Start, &s.page
	if start.Seqno == 0 || max(start.Seqno, request.Previous) > committed {
		return nil, errNotInLedger
	}
	p.Scope, p.Start, p.Next, p.Committed, s.unread = scope, start, start, committed, start.Seqno
	if err := s.readPrevious(ctx, request.Previous); err != nil {
		return nil, err
	}
	p.Steps, s.segments.Previous = []txtime.Step{}, p.Previous.SignedAt
	for {
		s.wantsSkip = false
		err := s.ledger.Scan(ctx, s.unread, committed, s.visitEntry)
		switch {
		case s.wantsSkip:
			s.skipOutsidePeriod(ctx)
			continue
		case err == nil || p.Next != start: // the next page begins with the fault
			return p, s.err
		case s.unread <= lost:
			s.skipThrough(lost, disclosure.GapLost)
			continue
		case request.AllowGaps:
			if next, found := s.findReadable(ctx); found {
				s.skipThrough(next-1, disclosure.GapUnreadable)
				continue
			}
		}
		return nil, &unreadableError{s.unread, err}
	}
}

// readPrevious states what this ledger has where the reader's last page ended.
func (s *scanner) readPrevious(ctx context.Context, seqno ledger.Seqno) error {
	if seqno == 0 {
		return nil
	}
	result := errNotInLedger
	err := s.ledger.Scan(ctx, seqno, seqno, func(_ ledger.TxID, writes ledger.WriteSet) bool {
		if receipt.IsSignature(writes) {
			s.page.Previous, result = parseSignature(seqno, writes)
		}
		return true
	})
	if err != nil {
		return &unreadableError{seqno, err}
	}
	s.page.Signature = s.page.Previous
	return result
}

func parseSignature(seqno ledger.Seqno, writes ledger.WriteSet) (disclosure.Signature, error) {
	_, root, err := receipt.SignedRoot(writes)
	at, _ := receipt.SignedAt(writes)
	return disclosure.Signature{Seqno: seqno, Root: root.Hex(), SignedAt: at.UTC()}, err
}

// visitEntry takes the next transaction, and reports whether the page goes on.
func (s *scanner) visitEntry(id ledger.TxID, writes ledger.WriteSet) bool {
	s.unread = id.Seqno + 1
	if changes, ok := writes.Map(s.page.Table); ok && s.pending.overflow.Seqno == 0 {
		s.collectRows(id, &changes)
	}
	segment, ends := s.segments.Add(id.Seqno, writes)
	if !ends {
		return true
	}
	var signature disclosure.Signature
	if signature, s.err = parseSignature(id.Seqno, writes); s.err != nil {
		return false
	}
	if signature.SignedAt.IsZero() {
		return s.endUndatedSegment(signature) && !s.isLate()
	}
	s.timeline.Observe(segment)
	if segment.Step != nil {
		s.page.Steps = txtime.AppendStep(s.page.Steps, *segment.Step)
	}
	if !s.endSegment(signature) || s.isLate() {
		return false
	}
	s.wantsSkip = s.maySkip()
	return !s.wantsSkip
}

func (s *scanner) collectRows(id ledger.TxID, changes *ledger.MapWrites) {
	var i uint64
	if id.Seqno == s.page.Start.Seqno {
		i = s.page.Start.Row
	}
	for ; i < uint64(len(changes.Writes)+len(changes.Removes)); i++ {
		if s.page.Size()+s.pending.bytes >= s.maxBytes {
			s.pending.overflow = disclosure.Position{Seqno: id.Seqno, Row: i}
			return
		}
		row := copyRow(id, changes, int(i))
		s.pending.rows = append(s.pending.rows, row)
		s.pending.bytes += rowOverhead + (len(row.Key)+len(row.Value))*4/3 // in base64
	}
}

// copyRow returns a row that does not keep its whole entry in memory.
func copyRow(id ledger.TxID, changes *ledger.MapWrites, i int) disclosure.Row {
	row := disclosure.Row{View: id.View, Seqno: id.Seqno, Removed: i >= len(changes.Writes)}
	var change ledger.Write
	if row.Removed {
		change.Key = changes.Removes[i-len(changes.Writes)]
	} else {
		change = changes.Writes[i]
	}
	if row.TooLarge = len(change.Key)+len(change.Value) > disclosure.MaxRowBytes; !row.TooLarge {
		row.Key, row.Value = bytes.Clone(change.Key), bytes.Clone(change.Value)
	}
	return row
}

// endSegment adds the pending rows if their time is in the period, and reports whether the page
// goes on. It does not after a gap, so that its signature dates the gap's end.
func (s *scanner) endSegment(signature disclosure.Signature) bool {
	p, pending := &s.page, s.pending
	s.pending = pendingRows{}
	if !p.Includes(signature.SignedAt) {
		pending = pendingRows{}
	}
	for _, row := range pending.rows {
		row.SignedAt = signature.SignedAt
		if s.err = p.AddRow(row, s.random); s.err != nil {
			return false
		}
	}
	p.Signature = signature
	p.Next = cmp.Or(pending.overflow, disclosure.Position{Seqno: signature.Seqno + 1})
	return p.Gap == nil && pending.overflow.Seqno == 0 && p.Size() < s.maxBytes
}

// endUndatedSegment is endSegment for a signature without a time.
func (s *scanner) endUndatedSegment(signature disclosure.Signature) bool {
	p := &s.page
	if p.Gap == nil && p.Next != p.Start {
		return false // a gap begins a page
	}
	s.skipThrough(signature.Seqno, disclosure.GapUndated)
	p.Signature, p.Next = signature, disclosure.Position{Seqno: s.unread}
	return true
}

// skipThrough makes a gap of all from the start of the page. That includes the pending rows, whose
// signature is in the gap.
func (s *scanner) skipThrough(last ledger.Seqno, reason string) {
	s.page.Gap = &disclosure.Gap{First: s.page.Start.Seqno, Last: last, Reason: reason}
	s.unread, s.pending = last+1, pendingRows{}
}

// findReadable returns a readable transaction that follows an unreadable one, after s.unread. It
// doubles its steps and then halves them, so it may pass over a short readable run.
func (s *scanner) findReadable(ctx context.Context) (seqno ledger.Seqno, found bool) {
	isReadable := func(at ledger.Seqno) bool {
		return ctx.Err() == nil &&
			s.ledger.Scan(ctx, at, at,
				func(ledger.TxID, ledger.WriteSet) bool { return true }) == nil
	}
	bad, good := s.unread, s.unread
	for step := uint64(1); !found; step *= 2 {
		if good == s.page.Committed {
			return 0, false
		}
		bad, good = good, min(good+step, s.page.Committed)
		found = isReadable(good)
	}
	for good-bad > 1 {
		if middle := bad + (good-bad)/2; isReadable(middle) {
			good = middle
		} else {
			bad = middle
		}
	}
	return good, ctx.Err() == nil
}
