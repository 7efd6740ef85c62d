// Package feed turns a follower's verified transactions into lines of JSON, and delivers them to a
// writer, a file or Server-Sent Events (docs/spec/feed.md).
package feed

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/follow/verified"
)

// Ledger is a verified ledger that grows. Any goroutine may call its methods.
type Ledger interface {
	// Read passes the transactions after one to use, in order and some at a time, and waits for
	// more. A zero id means from the first one on. The slice is reused. Read returns nil when the
	// follower has stopped and everything is read.
	//
	// A recovered service may use the id of a lost transaction again. If after is such an id, the
	// reader is told of the loss, unless has recognises the ledger's transaction with that id as
	// the one that the reader got. has may be nil.
	Read(ctx context.Context, after ledger.TxID, has func(*verified.Transaction) bool,
		use func([]verified.Transaction) error) error
	// HeadSeqno returns the seqno of the newest verified signature, 0 if there is none.
	HeadSeqno() ledger.Seqno
	// CheckTxID returns ErrUnknown if the ledger has another transaction in the place of one.
	CheckTxID(ledger.TxID) error
	// SyncIfReused makes the ledger durable if a lost transaction may have had an id.
	SyncIfReused(ledger.TxID) error
}

// Outlet is where the consumers of one follower get their feeds.
type Outlet struct {
	Ledger  Ledger
	Cursors macstore.Store // how far each consumer has come
	FS      chunk.FS       // has the files of feeds
	Log     *slog.Logger
	// Register adds a consumer to the follower's progress, and returns a function that reports how
	// the consumer is doing.
	Register func(name string, at ledger.TxID) (report func(at ledger.TxID, err error))
}

// Filter chooses lines of the feed. An empty list lets everything pass.
type Filter struct {
	// Tables are names, or beginnings of names followed by *. A line has only these tables.
	Tables []string
	Kinds  []string
}

// Validate returns an error if the filter names an unknown kind.
func (f Filter) Validate() error {
	kinds := []string{kindApp, kindGovernance, kindService, kindSignature, kindRecovery}
	for _, kind := range f.Kinds {
		if !slices.Contains(kinds, kind) {
			return fmt.Errorf("%.40q is no kind of transaction: want %s", kind,
				strings.Join(kinds, ", "))
		}
	}
	return nil
}

func (f Filter) matchesTable(table string) bool {
	return len(f.Tables) == 0 || slices.ContainsFunc(f.Tables, func(name string) bool {
		start, open := strings.CutSuffix(name, "*")
		return table == name || open && strings.HasPrefix(table, start)
	})
}

// mayMatchPrivate reports whether the filter may let a private table pass.
func (f Filter) mayMatchPrivate() bool {
	return len(f.Tables) == 0 ||
		slices.ContainsFunc(f.Tables, func(name string) bool { return !ledger.IsPublic(name) })
}

// Request is what a consumer wants.
type Request struct {
	Filter
	After ledger.TxID // zero means from the first transaction on
}

// Cursor is the position of a consumer. The filter dropped the transactions after Sent up to
// Read.
type Cursor struct{ Read, Sent ledger.TxID }

// CursorSaveInterval is the least time between two writes of a consumer's cursor.
const CursorSaveInterval = time.Second

// lineBatchBytes is the size after which lines are passed on.
const lineBatchBytes = 256 << 10

// StreamLines passes the lines after a cursor to send, some at a time, with the cursor after them.
// There may be no lines. The bytes are reused.
func (f *Outlet) StreamLines(ctx context.Context, at Cursor, filter Filter,
	send func([]byte, Cursor) error) error {
	return f.resumeLines(ctx, at, nil, filter, send)
}

// resumeLines is StreamLines with the argument has of Ledger.Read.
func (f *Outlet) resumeLines(ctx context.Context, at Cursor, has func(*verified.Transaction) bool,
	filter Filter, send func([]byte, Cursor) error) error {
	var b []byte
	return f.Ledger.Read(ctx, at.Read, has, func(list []verified.Transaction) error {
		for i := range list {
			t, before := &list[i], len(b)
			b, at.Read = filter.appendLine(b, t, at.Sent), t.ID
			if len(b) > before {
				at.Sent = t.ID
			}
			// a consumer that is far from the head gets the lines of many runs at once
			if len(b) < lineBatchBytes &&
				(i < len(list)-1 || len(b) > 0 && t.ID.Seqno < f.Ledger.HeadSeqno()) {
				continue
			}
			if err := send(b, at); err != nil {
				return err
			}
			b = b[:0]
			if cap(b) > 4*lineBatchBytes {
				b = nil
			}
		}
		return nil
	})
}

// Print writes a feed until the context or the follower ends.
func (f *Outlet) Print(ctx context.Context, to io.Writer, feed Request) error {
	return f.StreamLines(ctx, Cursor{Read: feed.After, Sent: feed.After}, feed.Filter,
		func(lines []byte, _ Cursor) (err error) {
			if len(lines) > 0 {
				_, err = to.Write(lines)
			}
			return err
		})
}
