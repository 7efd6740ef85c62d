package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/robustness/oplog"
)

// This file has the clients of the built-in ledger. A collection counts as a register whose value
// is its newest entry.

const requestIDHeader = "X-Ms-Client-Request-Id"

// collectionInterval is the time after which clients go on to new collections. So some are always
// empty, and lists stay short.
const collectionInterval = time.Second

func entriesPath(collection string) string { return "/app/transactions?collectionId=" + collection }

// useEntries makes a random operation on the built-in ledger.
func (w *worker) useEntries(n *sandbox.Node) {
	key := fmt.Sprintf("%s-%d", w.randomKey(), w.all.Recorder.Now()/collectionInterval)
	switch w.r.IntN(8) {
	case 0:
		w.writeOnce(n, key)
	case 1:
		w.writeWithRetries(n, key, "Idempotency-Key")
	case 2:
		w.writeWithRetries(n, key, requestIDHeader)
	case 3:
		op := w.newOp(n, oplog.Tick, oplog.Ticks)
		op.Value = "tick"
		w.all.Recorder.Add(w.sendWrite(n, op, requestIDHeader, "nightly-import"))
	case 4, 5:
		w.readCurrent(n, key)
	default:
		w.readList(n, key)
	}
}

type entry struct{ CollectionID, Contents, TransactionID string }

type entriesPage struct {
	Entries  []entry
	NextLink string
}

func (p *entriesPage) appendChanges(list []oplog.Change) []oplog.Change {
	for _, e := range p.Entries {
		id, _ := ledger.ParseTxID(e.TransactionID) // no ledger has the zero id
		list = append(list, oplog.Change{ID: id, Key: e.CollectionID, Value: e.Contents})
	}
	return list
}

func (w *worker) readCurrent(n *sandbox.Node, key string) {
	op := w.newOp(n, oplog.ReadLatest, key)
	a, err := w.sendAndWait(n, http.MethodGet, "/app/transactions/current?collectionId="+key, "")
	var current entry
	if e, ok := errors.AsType[*client.ServiceError](err); ok && e.Code == "ResourceNotFound" {
		op.Kind, err = oplog.Refusal, nil
	} else if err == nil {
		err = json.Unmarshal(a.Body, &current)
	}
	op.Got = current.Contents
	w.recordRead(op, err)
}

func (w *worker) readList(n *sandbox.Node, key string) {
	op := w.newOp(n, oplog.ReadList, key)
	a, err := w.sendAndWait(n, http.MethodGet, entriesPath(key), "")
	var page entriesPage
	if err == nil {
		err = json.Unmarshal(a.Body, &page)
	}
	if page.NextLink != "" {
		err = errors.New("the list is not complete")
	}
	op.Entries = page.appendChanges(nil)
	w.recordRead(op, err)
}

// FetchEntries lists all collections that clients used, since the ledger's files have them
// encrypted. Call it after Stop.
func (c *Clients) FetchEntries(ctx context.Context, n *sandbox.Node) ([]oplog.Change, error) {
	k, err := c.Cluster.Client(n)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	used := map[string]bool{}
	for _, op := range c.Recorder.History().Ops {
		used[op.Key] = true
	}
	var list []oplog.Change
	for key := range used {
		for path := entriesPath(key); path != ""; {
			var page entriesPage
			if err := k.GetJSON(ctx, path, &page); err != nil {
				return nil, err
			}
			list, path = page.appendChanges(list), page.NextLink
		}
	}
	return list, nil
}
