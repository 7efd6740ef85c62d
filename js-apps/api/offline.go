package api

import (
	"context"
	"errors"

	"concordat/ledger"
)

// Offline stands for the index and the models where a tool runs a script. The script has the same
// globals as on a node, so its modules load, but each call fails.
type Offline struct{}

// Find implements IndexView.
func (Offline) Find(string, []byte, ledger.Seqno, ledger.Seqno, int) ([]ledger.Seqno, ledger.Seqno,
	error) {
	return nil, 0, errors.New(noNode)
}

// FindLast implements IndexView.
func (Offline) FindLast(string, []byte, ledger.Seqno) (ledger.Seqno, bool, error) {
	return 0, false, errors.New(noNode)
}

// Infer implements ModelsView.
func (Offline) Infer(context.Context, string, []byte) ([]byte, error) {
	return nil, errors.New(noNode)
}
