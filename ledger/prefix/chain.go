package prefix

import (
	"concordat/ledger"
	"concordat/ledger/secret"
)

// Known implements Secrets with a chain that is complete: entries announce no new secrets.
type Known struct{ *secret.Chain }

// At implements Secrets.
func (k Known) At(s ledger.Seqno) (Secret, bool) { return k.Chain.At(s) }

// Announced implements Secrets.
func (Known) Announced(ledger.TxID, ledger.WriteSet) (Secret, bool) { return nil, false }
