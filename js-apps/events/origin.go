package events

import (
	"encoding/json"
	"errors"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/kv"
)

// Origin is what the proof of an event needs beside its row. It has a table of its own, since nodes
// of 0.4.0 read that row.
type Origin struct {
	// App emitted the event. Another one may be deployed when its proof is asked for.
	App answer.App `json:"app"`
	// Index counts the earlier events of the same transaction to the same account.
	Index uint64 `json:"index"`
}

// RecordOrigin makes the event provable that tx has just emitted to an account.
func RecordOrigin(tx *kv.Tx, account string, app answer.App) error {
	mailbox := MailboxOf(account)
	head, _, err := mailbox.readHead(tx)
	if err != nil {
		return err
	}
	origin := Origin{App: app, Index: head.number - 1}
	if before, _ := tx.Map(HeadsTable).Before(mailbox[:]); len(before) >= cursorBytes {
		origin.Index -= decodeCursor(before).number
	}
	row, err := json.Marshal(origin)
	if err == nil {
		tx.Map(OriginsTable).Put(mailbox.eventKey(head.number), row)
	}
	return err
}

// ErrNoOrigin means that an event was not provable when it was emitted.
var ErrNoOrigin = errors.New("the event has no record of its origin")

// Provable is an event with all that its proof says.
type Provable struct {
	Event
	Origin
	Seqno ledger.Seqno // of the transaction that emitted it
}

// FindProvable returns the event of an account that has this cursor. If it succeeds, it has read
// nothing that later events write, so a proof does not conflict with them.
func FindProvable(tx *kv.Tx, account string, cursor Cursor) (*Provable, error) {
	mailbox := MailboxOf(account)
	key := mailbox.eventKey(cursor.number)
	row, kept := tx.Map(Table).Get(key)
	switch {
	case !kept:
		return nil, mailbox.explainMissing(tx, cursor)
	case len(row) < rowHeadBytes:
		return nil, errDamaged
	case Cursor{number: cursor.number - 1}.advance(row) != cursor:
		return nil, ErrLost
	}
	origin, recorded := tx.Map(OriginsTable).Get(key)
	if !recorded {
		return nil, ErrNoOrigin
	}
	p := &Provable{Event: decodeEvent(cursor, row)}
	p.Seqno, _ = tx.Map(Table).Version(key)
	return p, json.Unmarshal(origin, &p.Origin)
}

func (m Mailbox) explainMissing(tx *kv.Tx, cursor Cursor) error {
	head, _, err := m.readHead(tx)
	switch {
	case err != nil:
		return err
	case cursor.number == 0 || cursor.number > head.number:
		return ErrLost
	}
	return ErrExpired
}
