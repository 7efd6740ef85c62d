package membership

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// Group is the group of voting nodes, as consensus has applied it.
type Group interface {
	// Joint reports whether the group is being changed.
	Joint() bool
	// Has reports whether a Raft identity is in the group.
	Has(id uint64) bool
}

// IsRowCommitted reports whether a node's row, as the transaction sees it, is committed. committed
// must have been read before the transaction began: then anything at or before it that the
// transaction sees is committed.
func IsRowCommitted(tx *kv.Tx, id string, committed ledger.Seqno) bool {
	written, ok := tx.Map(tables.NodesInfo).Version([]byte(id))
	return ok && written <= committed
}

// CompleteRetirements marks every retired node that the service no longer needs. Its retirement
// must be committed, and no group in force may need its vote. The operator may stop the node once
// the mark is committed too. It returns the marked nodes.
func CompleteRetirements(tx *kv.Tx, committed ledger.Seqno, g Group) ([]string, error) {
	marked, _, err := markRetirements(tx, committed, g)
	return marked, err
}

// markRetirements does the same, and counts the retired nodes that have to wait.
func markRetirements(tx *kv.Tx, committed ledger.Seqno, g Group) (marked []string,
	waiting int, err error) {
	tables.Bytes{Name: tables.NodesInfo}.Each(tx, func(id string, value []byte) bool {
		var row tables.NodeInfo
		if jsondoc.Unmarshal(value, &row) != nil || row.Status != tables.NodeRetired ||
			row.RetiredCommitted {
			return true
		}
		if raft, _ := RaftID(id); g.Joint() || g.Has(raft) || !IsRowCommitted(tx, id, committed) {
			waiting++
			return true
		}
		row.RetiredCommitted = true
		marked = append(marked, id)
		err = tables.Nodes.Put(tx, id, row)
		return err == nil
	})
	return marked, waiting, err
}

// Removable reports whether a row may be deleted. Every possible next primary must know that the
// node's retirement is complete.
func Removable(tx *kv.Tx, id string, row *tables.NodeInfo, committed ledger.Seqno) bool {
	return row.Status == tables.NodeRetired && row.RetiredCommitted &&
		IsRowCommitted(tx, id, committed)
}

// Sequencer is the part of consensus that the Retirer needs.
type Sequencer interface {
	CanReplicate() bool
	Committed() ledger.TxID
	Begin() *kv.Tx
}

// Retirer completes retirements while this node is the primary.
type Retirer struct {
	Ledger Sequencer
	// Submit sequences a transaction and releases it.
	Submit func(*kv.Tx) (ledger.TxID, error)
	Group  func() Group
	Log    *slog.Logger
	// RetryDelay is the delay after an attempt that failed or left a node waiting, and while this
	// node is not the primary, if nothing wakes the Retirer earlier. 0 means a second.
	RetryDelay time.Duration

	wake chan struct{}
}

// NewRetirer returns a Retirer. It works while Run runs.
func NewRetirer(r Retirer) *Retirer {
	r.wake = make(chan struct{}, 1)
	if r.RetryDelay == 0 {
		r.RetryDelay = time.Second
	}
	return &r
}

// Wake tells the Retirer of a change: a commit of nodes.info, another group, or another primary. It
// never blocks and may be called under any lock.
func (r *Retirer) Wake() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Run works until ctx ends. It is one goroutine.
func (r *Retirer) Run(ctx context.Context) {
	for {
		var retryTimer <-chan time.Time
		waiting, err := r.Complete()
		if err != nil && !errors.Is(err, errNotPrimary) {
			r.Log.Info("completing retirements: trying again", "err", err)
		}
		if err != nil || waiting > 0 {
			retryTimer = time.After(r.RetryDelay)
		}
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-retryTimer:
		}
	}
}

var errNotPrimary = errors.New("this node is not the primary")

// Complete makes one attempt and returns the number of retired nodes that have to wait. On a node
// that is not the primary it fails.
func (r *Retirer) Complete() (waiting int, err error) {
	if !r.Ledger.CanReplicate() {
		return 0, errNotPrimary
	}
	committed := r.Ledger.Committed().Seqno // before Begin, see IsRowCommitted
	tx := r.Ledger.Begin()
	ids, waiting, err := markRetirements(tx, committed, r.Group())
	if err == nil {
		err = tx.Err()
	}
	if err != nil || len(ids) == 0 {
		tx.Release()
		return waiting, err
	}
	id, err := r.Submit(tx)
	if err != nil {
		return waiting, err
	}
	r.Log.Info("retirement complete", "nodes", ids, "tx", id.String())
	return waiting, nil
}
