package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/cose"
	"concordat/ledger/receipt"
)

// Tail describes the ledger of a source after some transaction, up to the newest signature.
type Tail struct {
	Missing ledger.Seqno // number of transactions, signatures included
	Last    ledger.TxID  // the newest of them, zero if there is none
	// Since is when the oldest of them was signed, zero if unknown.
	Since time.Time
}

// Lag tells how far a backup is from its service.
type Lag struct {
	Tail
	// Newest is when the newest transaction of the backup was signed. It is zero if the ledger does
	// not tell, as before CCF 4.
	Newest time.Time
	// TailErr, unless nil, is the reason why the missing transactions are unknown.
	TailErr error
	// CopyErr, unless nil, is why the run did not copy all that was committed when it began.
	CopyErr error
}

// Age returns how long the oldest transaction that the backup lacks has been waiting, 0 if it lacks
// none. If the time of that transaction is unknown, the time of the backup's newest one is used,
// which is earlier. ok is false if the ledger tells neither.
func (l *Lag) Age(now time.Time) (age time.Duration, ok bool) {
	since := l.Since
	if since.IsZero() {
		since = l.Newest
	}
	switch {
	case l.TailErr != nil, l.Missing > 0 && since.IsZero():
		return 0, false
	case l.Missing == 0:
		return 0, true
	}
	return max(0, now.Sub(since)), true
}

// measureLag notes what the backup lacks at the end of a run.
func (r *jobRun) measureLag(ctx context.Context) {
	lag := &r.result.Lag
	if r.tail != nil {
		lag.Newest = r.tail.signedAt
	}
	rest, err := r.From.TailAfter(ctx, r.result.Last.Seqno)
	lag.Tail, lag.TailErr = rest, cmp.Or(err, lag.TailErr)
}

// SignedAt reports whether an entry is a signature transaction, and when it was made.
func SignedAt(e *ledger.Entry) (signedAt time.Time, ok bool) {
	row, found := e.Public.Writes.Single(receipt.COSESignaturesTable)
	if !found {
		return signedAt, receipt.IsSignature(e.Public.Writes)
	}
	if raw, err := receipt.ParseCOSERow(row); err == nil {
		if s, err := cose.ParseRoot(raw); err == nil && s.IssuedAt <= maxRFC3339Time {
			signedAt = time.Unix(int64(s.IssuedAt), 0).UTC()
		}
	}
	return signedAt, true
}

// maxRFC3339Time is the end of the year 9999, the last that RFC 3339 can write.
const maxRFC3339Time = 253402300799

// countEntry counts an entry after the backup.
func (r *Tail) countEntry(e *ledger.Entry, after ledger.Seqno) {
	signedAt, ok := SignedAt(e)
	if !ok {
		return
	}
	if r.Last.Seqno == 0 {
		r.Since = signedAt
	}
	r.Last, r.Missing = e.ID(), e.Seqno-after
}

// TailAfter implements Source.
func (f *Folders) TailAfter(_ context.Context, after ledger.Seqno) (r Tail, err error) {
	const attempts = 3
	for range attempts {
		// a running node removes files that it rolls back or that an archive has
		if r, err = readTail(f.ledger, after); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return r, err
}

func readTail(dirs []string, after ledger.Seqno) (r Tail, err error) {
	d, err := chunk.OpenDir(dirs...)
	if err != nil {
		return r, err
	}
	err = d.WalkParsed(after+1, func(e *ledger.Entry, _ chunk.Item) error {
		r.countEntry(e, after)
		return nil
	})
	return r, err
}

// TailAfter implements Source. The node tells how far it is, and so does its primary. The first of
// the missing entries tell when the oldest was signed.
func (r *Remote) TailAfter(ctx context.Context, after ledger.Seqno) (rest Tail, err error) {
	last, err := r.Committed(ctx)
	if err != nil {
		return rest, fmt.Errorf("how far the service is: %w", err)
	}
	if id := r.committedAtPrimary(ctx); id.Seqno > last.Seqno {
		last = id
	}
	if last.Seqno <= after {
		return rest, nil
	}
	if run, err := r.entriesOfEither(ctx, after+1); err == nil {
		rest = parseToFirstSignature(run, after)
	}
	return Tail{Missing: last.Seqno - after, Last: last, Since: rest.Since}, ctx.Err()
}

// chunkHeaderSize is the size of the header of a chunk.
const chunkHeaderSize = 8

// parseToFirstSignature reads entries up to the first signature.
func parseToFirstSignature(b []byte, after ledger.Seqno) (r Tail) {
	for r.Last.Seqno == 0 {
		raw, rest, err := ledger.Cut(b)
		if err != nil {
			return r
		}
		e, err := ledger.ParseEntry(raw)
		if err != nil {
			return r
		}
		if e.Seqno > after {
			r.countEntry(e, after)
		}
		b = rest
	}
	return r
}
