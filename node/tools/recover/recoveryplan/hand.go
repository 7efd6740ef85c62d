// hand.go looks for a ledger that goes further than the one which is recovered.

package recoveryplan

import (
	"bytes"
	"context"
	"errors"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/dial"
	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
	"concordat/node/client"
	"concordat/node/tools/recover/backup"
)

const (
	// answerTimeout bounds the first question to a node, and readTimeout one walk of its ledger.
	answerTimeout = 3 * time.Second
	readTimeout   = time.Minute
	// maxEntryBytes bounds an entry that a node sends.
	maxEntryBytes = 256 << 20
)

// Ledger is one that is at hand, in a folder or on a node. It is not verified, so it only gives
// rise to warnings.
type Ledger struct {
	name string
	// last is about how far it goes, and isWhole whether it is a folder with the first entry.
	last    ledger.Seqno
	isWhole bool
	isNode  bool
	// walk calls f with the entries from a seqno on, as far as they can be read.
	walk func(ctx context.Context, from ledger.Seqno,
		f func(e *ledger.Entry, raw []byte) error) error
}

// Hand has the ledgers at hand. It must be closed.
type Hand struct {
	ledgers []*Ledger
	scratch scratchDir
}

// Close removes the temporary files.
func (h *Hand) Close() { h.scratch.remove() }

// AddFolder adds the ledger of a node, a follower or a backup. It returns nil if there is none.
func (h *Hand) AddFolder(ctx context.Context, dir string) *Ledger {
	c, err := openCopy(ctx, dir, nil, &h.scratch)
	if err != nil || c.SnapshotOnly {
		return nil
	}
	l := &Ledger{name: dir, last: c.Last, isWhole: c.First == 1}
	l.walk = func(ctx context.Context, from ledger.Seqno,
		f func(*ledger.Entry, []byte) error) error {
		return c.files.WalkParsed(from, func(e *ledger.Entry, it chunk.Item) error {
			return errors.Join(ctx.Err(), f(e, it.Raw))
		})
	}
	h.ledgers = append(h.ledgers, l)
	return l
}

// AddNodes adds the ledgers of those nodes that answer.
func (h *Hand) AddNodes(ctx context.Context, c *client.Client, urls []string) {
	dial.Await(ctx, urls...)
	ctx, stop := context.WithTimeout(ctx, answerTimeout)
	defer stop()
	answers := make(chan *Ledger)
	for _, url := range urls {
		go func() {
			node := c.At(url)
			l := NodeLedger(node)
			id, _ := (&backup.Remote{Client: node}).Committed(ctx) // a silent node knows nothing
			l.name, l.last = "the node at "+url, id.Seqno
			answers <- l
		}()
	}
	for range urls {
		h.ledgers = append(h.ledgers, <-answers)
	}
}

// NodeLedger returns the ledger that a node serves.
func NodeLedger(c *client.Client) *Ledger {
	node := &backup.Remote{Client: c}
	return &Ledger{isNode: true, walk: func(ctx context.Context, from ledger.Seqno,
		f func(*ledger.Entry, []byte) error) error {
		ctx, stop := context.WithTimeout(ctx, readTimeout)
		defer stop()
		for {
			run, err := node.Entries(ctx, from, maxEntryBytes)
			if err != nil || len(run) == 0 {
				return err
			}
			for ; len(run) > 0; from++ {
				var raw []byte
				var e ledger.Entry
				if raw, run, err = ledger.Cut(run); err == nil {
					err = e.Parse(raw)
				}
				if err == nil {
					err = f(&e, raw)
				}
				if err != nil {
					return err
				}
			}
		}
	}}
}

// errEnough ends a walk early.
var errEnough = errors.New("enough")

// readEntry returns nil if the ledger does not have that seqno.
func (l *Ledger) readEntry(ctx context.Context, seqno ledger.Seqno) (found []byte, id ledger.TxID) {
	_ = l.walk(ctx, seqno, func(e *ledger.Entry, raw []byte) error { // an error finds nothing
		if e.Seqno == seqno {
			found, id = bytes.Clone(raw), e.ID()
		}
		return errEnough
	})
	return found, id
}

// continues reports whether the ledger has the signature at which a recovery cuts another one, and
// does not go on with that recovery itself.
func (l *Ledger) continues(ctx context.Context, kept *Ledger, end ledger.TxID) bool {
	own, id := l.readEntry(ctx, end.Seqno)
	if id != end {
		return false
	}
	if other, _ := kept.readEntry(ctx, end.Seqno); other != nil && !bytes.Equal(own, other) {
		return false
	}
	if !kept.isNode {
		return true
	}
	own, _ = l.readEntry(ctx, end.Seqno+1)
	other, _ := kept.readEntry(ctx, end.Seqno+1)
	return !bytes.Equal(own, other)
}

// Undone tells what a recovery undoes that keeps a ledger up to a signature. It returns nil if no
// ledger at hand continues that one with decisions of the members.
func (h *Hand) Undone(ctx context.Context, kept *Ledger, end ledger.TxID) *Undone {
	var best *Ledger
	var later *governanceRows
	var reached ledger.TxID
	for _, l := range h.ledgers {
		if l == kept || l.last <= max(end.Seqno, reached.Seqno) || !l.continues(ctx, kept, end) {
			continue
		}
		if rows, to := l.readSignedAfter(ctx, end.Seqno); to.Seqno > reached.Seqno {
			best, later, reached = l, rows, to
		}
	}
	if best == nil || len(later.tables) == 0 {
		return nil
	}
	if best.isWhole {
		kept = best
	}
	u := compareRows(kept.readUpTo(ctx, end.Seqno), later)
	if len(u.BringsBack)+len(u.Drops) == 0 {
		return nil
	}
	u.Source, u.SourceEnd, u.KeptEnd = best.name, reached.String(), end.String()
	return u
}

// readSignedAfter returns what the entries after a seqno write, up to their last signature.
func (l *Ledger) readSignedAfter(ctx context.Context, after ledger.Seqno) (*governanceRows,
	ledger.TxID) {
	signed, pending := newGovernanceRows(), newGovernanceRows()
	var last ledger.TxID
	_ = l.walk(ctx, after+1, func(e *ledger.Entry, _ []byte) error { // what is read still counts
		pending.apply(e.Public.Writes)
		if receipt.IsSignature(e.Public.Writes) {
			signed.overlay(pending)
			pending, last = newGovernanceRows(), e.ID()
		}
		return nil
	})
	return signed, last
}

// readUpTo returns what the entries up to a seqno write.
func (l *Ledger) readUpTo(ctx context.Context, last ledger.Seqno) *governanceRows {
	rows, next := newGovernanceRows(), ledger.Seqno(1)
	_ = l.walk(ctx, next, func(e *ledger.Entry, _ []byte) error { // isWhole tells of an error
		if e.Seqno > last {
			return errEnough
		}
		rows.apply(e.Public.Writes)
		if e.Seqno == next {
			next++
		}
		return nil
	})
	rows.isWhole = next > last
	return rows
}
