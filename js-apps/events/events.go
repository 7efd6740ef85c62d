// Package events stores the events that an application sends to single accounts
// (docs/spec/events.md). They are rows of private tables, written by the transaction that emits
// them. So they are replicated, rolled back and recovered with its other writes.
//
// The package is pure: callers bring the transaction and the time.
package events

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
)

// Tables. Numbers and times have 8 bytes, big-endian; times are milliseconds since 1970.
const (
	// Table has, by mailbox and number: the digest of the events before, the time and the value.
	Table = "ccf.internal.concordat.events"
	// HeadsTable has, by mailbox: the cursor of its newest event, and when that expires.
	HeadsTable = Table + ".heads"
	// expiryTable has a key for each event: when it expires, and its key in Table.
	expiryTable = Table + ".expiry"
	// OriginsTable has the Origin of each provable event, under its key in Table.
	OriginsTable = Table + ".origins"
)

// Limits of an event.
const (
	MaxValueBytes = 8 << 10
	DefaultKeep   = 7 * 24 * time.Hour
	MaxKeep       = 36500 * 24 * time.Hour
)

// Mistakes of an application.
var (
	ErrAccount  = errors.New("an event needs an account: pass that of a caller")
	ErrTooLarge = errors.New("an event has at most 8192 bytes of JSON: store the rest in a table")
	ErrKeep     = errors.New("an event is kept for one second to 100 years")
)

var errDamaged = errors.New("a row of " + Table + " is damaged")

// Mailbox is the key of an account's events.
type Mailbox [sha256.Size]byte

// OrganisationAccount returns the account that all callers of an organisation can read.
func OrganisationAccount(name string) string { return "org:" + name }

// MailboxOf returns the mailbox of an account.
func MailboxOf(account string) Mailbox { return sha256.Sum256([]byte(account)) }

func (m Mailbox) eventKey(number uint64) []byte {
	return binary.BigEndian.AppendUint64(m[:], number)
}

// readHead returns the cursor after a mailbox's newest event, and when that event expires.
func (m Mailbox) readHead(tx *kv.Tx) (head Cursor, expiry uint64, err error) {
	row, ok := tx.Map(HeadsTable).Get(m[:])
	if !ok {
		return Cursor{digest: chainDigest(m[:])}, 0, nil
	}
	if len(row) != cursorBytes+8 {
		return head, 0, errDamaged
	}
	return decodeCursor(row), binary.BigEndian.Uint64(row[cursorBytes:]), nil
}

// Emit appends an event to those of an account. value is JSON on one line. No event expires before
// an earlier one of its account, so those that remain have no gap.
func Emit(tx *kv.Tx, account string, value []byte, now time.Time, keep time.Duration) error {
	switch {
	case account == "":
		return ErrAccount
	case len(value) > MaxValueBytes:
		return ErrTooLarge
	case keep < time.Second || keep > MaxKeep:
		return ErrKeep
	}
	mailbox := MailboxOf(account)
	head, expiry, err := mailbox.readHead(tx)
	if err != nil {
		return err
	}
	row := binary.BigEndian.AppendUint64(bytes.Clone(head.digest[:]), unixMillis(now))
	row = append(row, value...)
	head, expiry = head.advance(row), max(expiry, unixMillis(now.Add(keep)))
	key := mailbox.eventKey(head.number)
	tx.Map(Table).Put(key, row)
	tx.Map(HeadsTable).Put(mailbox[:], binary.BigEndian.AppendUint64(head.encode(), expiry))
	tx.Map(expiryTable).Put(append(binary.BigEndian.AppendUint64(nil, expiry), key...), nil)
	return nil
}

func unixMillis(t time.Time) uint64 { return uint64(max(t.UnixMilli(), 0)) }

func isExpired(expiryKey []byte, now time.Time) bool {
	return len(expiryKey) > 8 && binary.BigEndian.Uint64(expiryKey) <= unixMillis(now)
}

// HasExpired reports whether there is an event to sweep.
func HasExpired(tx *kv.Tx, now time.Time) (expired bool) {
	tx.Map(expiryTable).Range(kv.Range{Limit: 1}, func(key, _ []byte) bool {
		expired = isExpired(key, now)
		return false
	})
	return expired
}

// maxSweep bounds the events that one transaction deletes.
const maxSweep = 1000

// Sweep deletes expired events, and reports whether there may be more. It writes nothing that Emit
// reads. It leaves uncommitted ones, or a reader could get a cursor that is rolled back.
func Sweep(tx *kv.Tx, now time.Time, committed ledger.Seqno) (more bool) {
	index := tx.Map(expiryTable)
	var due [][]byte
	index.Range(kv.Range{Limit: maxSweep}, func(key, _ []byte) bool {
		expired := isExpired(key, now)
		if expired {
			due = append(due, bytes.Clone(key))
		}
		return expired
	})
	for _, key := range due {
		if seqno, _ := index.Version(key); seqno > committed {
			return false
		}
		index.Delete(key)
		tx.Map(Table).Delete(key[8:])
		if origins := tx.Map(OriginsTable); origins.Has(key[8:]) {
			origins.Delete(key[8:])
		}
	}
	return len(due) == maxSweep
}
