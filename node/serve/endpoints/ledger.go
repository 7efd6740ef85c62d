package endpoints

import (
	"concordat/consensus"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
)

// Ledger makes a replica a frontend.Ledger.
type Ledger struct{ *consensus.Replica }

// Submit implements frontend.Ledger.
func (l Ledger) Submit(tx *kv.Tx, o frontend.SubmitOptions) (ledger.TxID, error) {
	return l.Replica.Submit(tx, consensus.SubmitOptions{
		Claims: o.Claims, Stamp: o.Stamp, ForceChunk: o.ForceChunk, ForceSnapshot: o.ForceSnapshot,
		Awaited: o.Awaited, Queued: o.Queued, View: o.View, Answer: o.Answer,
	})
}

// KeyLedger makes a replica the ledger for the refresh of token keys and of ledger secrets.
type KeyLedger struct{ *consensus.Replica }

// Submit implements jwks.Ledger and cluster.Sequencer.
func (l KeyLedger) Submit(tx *kv.Tx) (ledger.TxID, error) {
	return Ledger(l).Submit(tx, frontend.SubmitOptions{})
}
