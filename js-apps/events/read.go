package events

import (
	"encoding/binary"
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/kv"
)

// Reasons why nothing can follow a cursor. A state that lags gives ErrLost too.
var (
	ErrExpired = errors.New("events after the cursor have expired")
	ErrLost    = errors.New("the cursor is not among the events of this account")
)

// Event is one event of an account.
type Event struct {
	Cursor Cursor // after this event
	Time   int64  // of its transaction, in milliseconds since 1970
	Value  []byte // JSON
}

// Page has consecutive committed events.
type Page struct {
	Events []Event
	Next   Cursor // after them
	// Pending is set if the next event is not committed yet, and Full if it did not fit.
	Pending, Full bool
}

// A page is so small that a reader needs no share of the node's memory budget.
const (
	maxPageBytes       = 15 << 10
	eventOverheadBytes = 128 // in either wire format
)

// rowHeadBytes precede the value in a row of Table.
const rowHeadBytes = digestBytes + 8

// Read returns the events of an account that follow a cursor, or for nil the oldest that are kept.
// Of the transactions that tx sees, those up to the given seqno must be committed.
func Read(tx *kv.Tx, account string, after *Cursor, committed ledger.Seqno) (Page, error) {
	mailbox, rows := MailboxOf(account), tx.Map(Table)
	head, _, err := mailbox.readHead(tx)
	if err != nil {
		return Page{}, err
	}
	if after == nil {
		after = mailbox.findOldest(rows, head)
	}
	page, size := Page{Next: *after}, 0
	for page.Next != head {
		key := mailbox.eventKey(page.Next.number + 1)
		row, kept := rows.Get(key)
		switch {
		case page.Next.number >= head.number:
			return Page{}, ErrLost
		case !kept:
			return Page{}, ErrExpired
		case len(row) < rowHeadBytes:
			return Page{}, errDamaged
		case chainDigest(row) != page.Next.digest:
			return Page{}, ErrLost
		}
		seqno, _ := rows.Version(key)
		size += len(row) - rowHeadBytes + eventOverheadBytes
		page.Pending, page.Full = seqno > committed, size > maxPageBytes
		if page.Pending || page.Full {
			break
		}
		page.Next = page.Next.advance(row)
		page.Events = append(page.Events, decodeEvent(page.Next, row))
	}
	return page, nil
}

func decodeEvent(cursor Cursor, row []byte) Event {
	return Event{cursor, int64(binary.BigEndian.Uint64(row[digestBytes:])), row[rowHeadBytes:]}
}

// findOldest returns the cursor before the oldest event that is kept, or else the head.
func (m Mailbox) findOldest(rows *kv.Map, head Cursor) *Cursor {
	oldest := head
	rows.Range(kv.Range{Prefix: m[:], Limit: 1}, func(key, row []byte) bool {
		if len(key) == len(m)+8 && len(row) >= rowHeadBytes {
			oldest = Cursor{binary.BigEndian.Uint64(key[len(m):]) - 1, chainDigest(row)}
		}
		return false
	})
	return &oldest
}

func (e *Event) appendJSON(b []byte) []byte {
	return fmt.Appendf(b, `{"cursor":"%s","time":%d,"value":%s}`, e.Cursor, e.Time, e.Value)
}

// JSON returns the page as the body of a response.
func (p *Page) JSON() []byte {
	b := fmt.Appendf(nil, `{"cursor":"%s","events":[`, p.Next)
	for i := range p.Events {
		if i > 0 {
			b = append(b, ',')
		}
		b = p.Events[i].appendJSON(b)
	}
	return append(b, "]}"...)
}

// ServerSent returns the page as server-sent events. An empty one only sets the client's cursor.
func (p *Page) ServerSent() (b []byte) {
	if len(p.Events) == 0 {
		return fmt.Appendf(nil, "id: %s\n\n", p.Next)
	}
	for _, e := range p.Events {
		// Some readers also end a line at U+0085, U+2028 and U+2029.
		b = fmt.Appendf(b, "id: %s\ndata: %s\n\n", e.Cursor, escape.JSON(e.appendJSON(nil)))
	}
	return b
}
