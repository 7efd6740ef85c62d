package transfer

import (
	"concordat/governance"
	"concordat/ledger"
	"concordat/ledger/prefix"
)

// Secrets implements prefix.Secrets with the ledger secrets that a node knows.
type Secrets struct{ *governance.Rekeys }

// At implements prefix.Secrets.
func (s Secrets) At(at ledger.Seqno) (prefix.Secret, bool) { return s.Secrets.At(at) }

// Announced implements prefix.Secrets.
func (s Secrets) Announced(id ledger.TxID, ws ledger.WriteSet) (prefix.Secret, bool) {
	return s.Rekeys.Announced(id, ws)
}
