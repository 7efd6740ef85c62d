package reader

import (
	"concordat/ledger"
	"concordat/ledger/prefix"
)

// flushBytes is how many bytes are applied between two flushes of a state. Without flushes, the
// state would keep everything in memory.
const flushBytes = 32 << 20

// State is a node's state; *kv.Store is one.
type State interface {
	Apply(ledger.TxID, ledger.WriteSet)
	Commit(to ledger.Seqno)
	Flush() error
}

// Applier applies checked entries to a state.
type Applier struct {
	State          State
	unflushedBytes int // applied since the last flush
}

// Apply applies the next entry. Signatures commit what is before them. The error is the state's.
func (i *Applier) Apply(c *prefix.VerifiedEntry) error {
	id := c.Entry.ID()
	i.State.Apply(id, c.Writes)
	i.unflushedBytes += len(c.Entry.Raw)
	if !c.Signature {
		return nil
	}
	i.State.Commit(id.Seqno)
	if i.unflushedBytes < flushBytes {
		return nil
	}
	i.unflushedBytes = 0
	return i.State.Flush()
}
