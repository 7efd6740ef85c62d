package explorer

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"concordat/ledger"
	"concordat/ledger/proof"
)

// Calls returns the calls of the pages, by name. Each takes JSON and returns a value that becomes
// JSON. The same table serves pages in this program and in a browser alone.
func (x *Explorer) Calls() map[string]callFunc {
	return map[string]callFunc{
		"overview": func(context.Context, json.RawMessage) (any, error) { return x.Overview(), nil },
		"transactions": callWithArgs(func(ctx context.Context, q Query) (any, error) {
			return x.Transactions(ctx, q)
		}),
		"events":           callWithArgs(func(_ context.Context, q Query) (any, error) { return x.Events(q) }),
		"transaction":      callWithTxID(x.Transaction),
		"full_transaction": callWithTxID(x.FullTransaction),
		"search": callWithArgs(func(ctx context.Context, what string) (any, error) {
			return x.Search(ctx, what)
		}),
		"check": callWithArgs(x.verifyFile),
	}
}

// callFunc takes JSON and returns a value that becomes JSON.
type callFunc = func(context.Context, json.RawMessage) (any, error)

func callWithArgs[A any](f func(context.Context, A) (any, error)) callFunc {
	return func(ctx context.Context, text json.RawMessage) (any, error) {
		var args A
		if err := json.Unmarshal(text, &args); err != nil {
			return nil, fmt.Errorf("the request cannot be read: %w", err)
		}
		return f(ctx, args)
	}
}

// callWithTxID makes a call about one transaction.
func callWithTxID(f func(context.Context, ledger.TxID) (*Transaction, error)) callFunc {
	return callWithArgs(func(ctx context.Context, id string) (any, error) {
		at, err := ledger.ParseTxID(id)
		if seqno, unreadable := strings.CutPrefix(id, "?."); unreadable {
			at.Seqno, err = strconv.ParseUint(seqno, 10, 64)
		}
		if err != nil {
			return nil, fmt.Errorf("%q is no transaction id: want one such as 2.145", id)
		}
		return f(ctx, at)
	})
}

// uploadedFile is a receipt or a snapshot that a person brought.
type uploadedFile struct {
	Name    string `json:"name"`
	Content []byte `json:"content"`
}

// verifyFile verifies a file. Snapshots are known by their names, as the node wrote them.
func (x *Explorer) verifyFile(ctx context.Context, f uploadedFile) (any, error) {
	if strings.HasPrefix(f.Name, snapshotPrefix) {
		return x.Snapshot(ctx, f.Name, f.Content)
	}
	if proof.Resembles(f.Content) {
		return x.Proof(ctx, f.Content)
	}
	return x.Receipt(ctx, f.Content)
}

const snapshotPrefix = "snapshot_"
