package prefix

import (
	"concordat/ledger"
	"concordat/ledger/secret"
)

// ChainSecrets implements Secrets with a chain that is complete: entries announce no new secrets.
type ChainSecrets struct{ *secret.Chain }

// At implements Secrets.
func (k ChainSecrets) At(s ledger.Seqno) (Secret, bool) { return k.Chain.At(s) }

// Announced implements Secrets.
func (ChainSecrets) Announced(ledger.TxID, ledger.WriteSet) (Secret, bool) { return nil, false }
