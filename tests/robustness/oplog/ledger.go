package oplog

import (
	"bytes"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/chunk"
)

// Table holds the registers.
const Table = "public:registers"

// Change is a register's new value, as the ledger has it.
type Change struct {
	ID         ledger.TxID
	Key, Value string
}

// Ledger is the content of one node's files, from the first entry on.
type Ledger struct {
	IDs     []ledger.TxID // of the entry with seqno i+1
	Entries [][]byte      // its bytes
	Changes []Change      // in order for each register
}

// ReadLedger reads a node's ledger directory. It verifies nothing, because `concordat ledger
// verify` does.
func ReadLedger(dir string) (*Ledger, error) {
	d, err := chunk.OpenDir(dir)
	if err != nil {
		return nil, err
	}
	l := &Ledger{}
	err = d.Entries(func(seqno ledger.Seqno, raw []byte) error {
		if seqno != ledger.Seqno(len(l.IDs)+1) {
			return fmt.Errorf("%s: the entry after seqno %d is %d", dir, len(l.IDs), seqno)
		}
		return l.appendEntry(bytes.Clone(raw))
	})
	return l, err
}

func (l *Ledger) appendEntry(raw []byte) error {
	e, err := ledger.ParseEntry(raw)
	if err != nil {
		return err
	}
	l.IDs = append(l.IDs, e.ID())
	l.Entries = append(l.Entries, raw)
	for _, m := range e.Public.Writes {
		if m.Name != Table {
			continue
		}
		for _, w := range m.Writes {
			l.Changes = append(l.Changes, Change{
				ID: e.ID(), Key: string(w.Key), Value: string(w.Value),
			})
		}
	}
	return nil
}

// Last returns the seqno of the last entry.
func (l *Ledger) Last() ledger.Seqno { return ledger.Seqno(len(l.IDs)) }

// Has reports whether the ledger has the transaction.
func (l *Ledger) Has(id ledger.TxID) bool {
	return id.Seqno >= 1 && id.Seqno <= l.Last() && l.IDs[id.Seqno-1] == id
}

// Truncate drops the entries after a seqno, because they are not committed.
func (l *Ledger) Truncate(last ledger.Seqno) {
	if last >= l.Last() {
		return
	}
	l.IDs, l.Entries = l.IDs[:last], l.Entries[:last]
	for i := range l.Changes {
		if l.Changes[i].ID.Seqno > last {
			l.Changes = l.Changes[:i]
			return
		}
	}
}

// SamePrefix compares two ledgers up to the shorter one's end.
func SamePrefix(a, b *Ledger) error {
	for i := range min(len(a.Entries), len(b.Entries)) {
		if !bytes.Equal(a.Entries[i], b.Entries[i]) {
			return fmt.Errorf("the entries with seqno %d differ: %s and %s", i+1,
				a.IDs[i], b.IDs[i])
		}
	}
	return nil
}
