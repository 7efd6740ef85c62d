package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"concordat/ledger/base/retry"
	"concordat/node/client"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/robustness/oplog"
)

// This file has the clients that wait for the commit, and so take every answer as final.

// Values of the header x-concordat-wait.
const (
	clientWait = "committed;timeout=2s"
	probeWait  = "committed;timeout=200ms"
)

// maxSends bounds how often a request with a key is sent.
const maxSends = 4

// newOp begins an operation. A write gets a unique value.
func (w *worker) newOp(n *sandbox.Node, kind oplog.Kind, key string) oplog.Op {
	op := oplog.Op{
		Client: w.id, Node: n.Index, Kind: kind, Key: key, Outcome: oplog.Unknown,
		Call: w.all.Recorder.Now(),
	}
	if kind == oplog.Write || kind == oplog.Swap {
		w.ops++
		op.Value = fmt.Sprintf("v%d-%d", w.id, w.ops)
	}
	return op
}

// sendAndWait sends a request that waits for the commit. header has names and values in turn.
func (w *worker) sendAndWait(n *sandbox.Node, method, path, body string,
	header ...string) (*client.Answer, error) {
	h := http.Header{"X-Concordat-Wait": {w.wait}, "Content-Type": {"application/json"}}
	for i := 0; i < len(header); i += 2 {
		h.Set(header[i], header[i+1])
	}
	return w.sendRequest(n, method, path, h, body)
}

// sendWrite sends the write of an operation once, and returns the operation with its answer.
func (w *worker) sendWrite(n *sandbox.Node, op oplog.Op, header ...string) oplog.Op {
	path, body := "/app/register/"+op.Key, op.Value
	if w.all.Entries {
		path, body = entriesPath(op.Key), fmt.Sprintf(`{"contents":%q}`, op.Value)
	}
	a, err := w.sendAndWait(n, http.MethodPost, path, body, header...)
	return w.endWrite(op, a, err)
}

// newWrite begins an operation for sendWrite.
func (w *worker) newWrite(n *sandbox.Node, key string) oplog.Op {
	if w.all.Entries {
		return w.newOp(n, oplog.Write, key)
	}
	return w.newOp(n, oplog.Swap, key)
}

func (w *worker) endWrite(op oplog.Op, a *client.Answer, err error) oplog.Op {
	if err != nil {
		op.Error = err.Error()
		return op
	}
	now := w.all.Recorder.Now()
	op.Answer, op.Return, op.ID, op.Outcome = now, now, a.TxID(), oplog.Committed
	if op.Kind == oplog.Swap {
		op.Got = string(a.Body)
	}
	return op
}

func (w *worker) recordRead(op oplog.Op, err error) {
	if err != nil {
		op.Error = err.Error()
	} else {
		op.Answer, op.Outcome = w.all.Recorder.Now(), oplog.Answered
	}
	w.all.Recorder.Add(op)
}

// writeOnce reports whether its write is committed.
func (w *worker) writeOnce(n *sandbox.Node, key string) bool {
	op := w.sendWrite(n, w.newWrite(n, key))
	w.all.Recorder.Add(op)
	return op.Outcome == oplog.Committed
}

// writeWithRetries sends a write with a UUID in a header to any nodes, until two have answered.
func (w *worker) writeWithRetries(n *sandbox.Node, key, header string) {
	op := w.newWrite(n, key)
	uuid := fmt.Sprintf("%08x-%04x-4000-8000-%012x", w.r.Uint32(), w.id, w.ops)
	unanswered := op
	for i := 0; i < maxSends && n != nil && op.Replay == nil; i++ {
		switch got := w.sendWrite(n, unanswered, header, uuid); {
		case op.Answer == 0:
			op = got
		case got.Answer != 0:
			op.Replay = &oplog.Replay{ID: got.ID, Got: got.Got}
		}
		n = w.randomNode()
	}
	w.all.Recorder.Add(op)
}

// useRegisters makes a random operation on the registers.
func (w *worker) useRegisters(n *sandbox.Node) {
	switch key := w.randomKey(); w.r.IntN(5) {
	case 0:
		w.writeWithRetries(n, key, "Idempotency-Key")
	case 1:
		w.claim(n, "/app/claim/", key, w.claim(n, "/app/claim/", key, ""))
	case 2:
		w.claim(n, "/app/claim-here/", key, "")
	case 3:
		w.readRange(n)
	default:
		op := w.newOp(n, oplog.ReadLatest, key)
		a, err := w.sendAndWait(n, http.MethodGet, "/app/register/"+key, "")
		if err == nil {
			op.Got = string(a.Body)
		}
		w.recordRead(op, err)
	}
}

// claim swaps a register if it has the expected value, and returns the value of a refusal.
func (w *worker) claim(n *sandbox.Node, path, key, expected string) string {
	op := w.newOp(n, oplog.Swap, key)
	a, err := w.sendAndWait(n, http.MethodPost, path+key, op.Value, "X-Expected", "="+expected)
	if a == nil || a.Status != http.StatusConflict {
		w.all.Recorder.Add(w.endWrite(op, a, err))
		return ""
	}
	op.Kind, op.Value, op.Got = oplog.Refusal, "", string(a.Body)
	w.recordRead(op, nil)
	return op.Got
}

func (w *worker) readRange(n *sandbox.Node) {
	op := w.newOp(n, oplog.ReadRange, "k")
	a, err := w.sendAndWait(n, http.MethodGet, "/app/range/"+op.Key, "")
	if err == nil {
		err = json.Unmarshal(a.Body, &op.Rows)
	}
	w.recordRead(op, err)
}

// ProbeCut asks a primary that was just cut off about a write that it cannot commit, and again when
// another node has committed a different one. The second answer would be wrong however the
// processes are timed. The cut must last until ProbeCut returns.
func (c *Clients) ProbeCut(ctx context.Context, cutOff, other *sandbox.Node) error {
	w := c.newWorker(probeWait)
	defer w.closeClients()
	key := fmt.Sprintf("k-probe%d", w.id)
	ask := func() { w.claim(cutOff, "/app/claim-here/", key, "no value") }
	if c.Entries {
		ask = func() { w.readCurrent(cutOff, key) }
	}
	w.writeOnce(cutOff, key)
	ask()
	w.wait = clientWait
	for !w.writeOnce(other, key) {
		if err := retry.Sleep(ctx, 10*pollInterval); err != nil {
			return fmt.Errorf("the majority commits nothing: %w", err)
		}
	}
	w.wait = probeWait
	ask()
	return nil
}
