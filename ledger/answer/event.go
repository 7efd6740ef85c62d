package answer

import (
	"strconv"

	"concordat/ledger"
)

const (
	// EventVersion takes the place of Version in the claims of an event. So a verifier that knows
	// only answers refuses them.
	EventVersion = "concordat-event/1"
	// EventPrefix begins those claims.
	EventPrefix = `{"version":"` + EventVersion + `"`
)

// Event names one event. All proofs of it have the same values, and no other event has them.
type Event struct {
	// To is the account that it was sent to.
	To string
	// TxID is the transaction that emitted it. The proof's receipt is of a later one.
	TxID ledger.TxID
	// Index counts from 0 the events of that transaction to that account.
	Index uint64
}

func (e *encoder) event(b []byte, c *Claims) []byte {
	b = e.text(e.head(b, EventVersion, c), `,"to":`, c.Event.To)
	b = e.text(b, `,"transaction_id":`, c.Event.TxID.String())
	b = strconv.AppendUint(append(b, `,"index":`...), c.Event.Index, 10)
	return append(appendDigest(b, `,"value_digest":`, &c.Response.Digest), '}')
}
