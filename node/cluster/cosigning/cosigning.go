// Package cosigning gathers additional signatures of the ledger's roots. It asks the other nodes to
// sign roots that they checked themselves, and signs them with the service's ML-DSA key. It writes
// both in ordinary transactions, which CCF's tools read like any other.
//
// It has no effect on commit. If a signature is missing it asks again, and receipts have no
// co-signatures meanwhile.
//
// A Collector has one goroutine, Run, and those that ask other nodes, which end with a round.
// Package ledger/cosign defines what is signed and what that proves.
package cosigning

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/retry"
	"concordat/ledger/base/silence"
	"concordat/ledger/cosign"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// Times of the rounds.
const (
	// roundInterval is the time between two rounds. Each co-signature costs a node a signature, so
	// under load one round covers several signature transactions.
	roundInterval = 250 * time.Millisecond
	// roundTimeout is how long a round waits for a majority of nodes, and stragglerTimeout how long
	// it then waits for slower ones.
	roundTimeout     = 2 * time.Second
	stragglerTimeout = 20 * time.Millisecond
	// retryDelay is the delay after a round that failed.
	retryDelay = time.Second
)

// Ledger is the part of consensus that a Collector needs.
type Ledger interface {
	CanReplicate() bool
	Begin() *kv.Tx
	WaitCommitted(ctx context.Context, id ledger.TxID) error
}

// RequestKind is the kind of a request to another node.
type RequestKind uint8

// The requests.
const (
	RequestSignature RequestKind = iota // with a statement; the response is the node's signature
	// the seed of the service's ML-DSA key, empty if the node has none
	RequestSeed
)

// Config has the settings and functions of a Collector.
type Config struct {
	// Majority and MLDSA select what this node gathers while it is the primary.
	Majority, MLDSA bool
	Register        *cosign.Register
	Key             *keys.PrivateKey // the node's own
	Random          io.Reader
	Log             *slog.Logger
	// Broadcast sends a request to every other node at the same time. It passes their responses to
	// f one by one, until all have come or ctx ends. It returns the number of nodes that did not
	// answer.
	Broadcast func(ctx context.Context, q RequestKind, request []byte,
		f func(answer []byte)) (silent int)
	// Submit sequences a transaction and releases it.
	Submit func(*kv.Tx) (ledger.TxID, error)
}

// Collector gathers signatures while its node is the primary, and holds the ML-DSA key on every
// node. Any goroutine may read mldsaKey; failed is owned by Run.
type Collector struct {
	cfg      Config
	wake     chan struct{}
	mldsaKey atomic.Pointer[cosign.MLDSASigner]
	peerKeys keys.Verifiers // of the other nodes
	failed   bool           // the last round failed, so that the log has it once
}

// New returns a Collector. It works while Run runs.
func New(cfg Config) *Collector { return &Collector{cfg: cfg, wake: make(chan struct{}, 1)} }

// Wake tells the Collector that something was committed that may need signatures. It never blocks.
func (c *Collector) Wake() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Run works until ctx ends.
func (c *Collector) Run(ctx context.Context, l Ledger) {
	for {
		busy, err := c.runRound(ctx, l)
		wait := roundInterval
		switch {
		case errors.Is(err, errKeyUnavailable):
			wait = 10 * retryDelay // no request waits for the key here
		case err != nil:
			wait = retryDelay
		}
		c.logFirstFailure(ctx, err)
		if busy || err != nil {
			if retry.Sleep(ctx, wait) != nil {
				return
			}
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
	}
}

// logFirstFailure logs the first of several failures in a row.
func (c *Collector) logFirstFailure(ctx context.Context, err error) {
	if err != nil && !c.failed && !errors.Is(err, errKeyUnavailable) && ctx.Err() == nil {
		c.cfg.Log.Warn("co-signatures: trying again each second; receipts lack them meanwhile",
			"err", err)
	}
	c.failed = err != nil
}

// runRound gathers and writes the signatures that are due, and reports whether there was any.
func (c *Collector) runRound(ctx context.Context, l Ledger) (busy bool, err error) {
	if err := c.ensureKey(ctx, l); err != nil {
		return false, err
	}
	if !l.CanReplicate() || !c.cfg.Majority && !c.cfg.MLDSA {
		return false, nil
	}
	s, due := c.cfg.Register.NextStatement()
	if !due {
		return false, nil
	}
	before, err := latestStatement(l)
	if err != nil {
		return true, err
	}
	signed, err := c.collectSignatures(ctx, s, before)
	if errors.Is(err, cosign.ErrRefused) && c.cfg.Register.SkipIfGroupLeft(s) {
		c.cfg.Log.Info("some roots get no co-signatures, since most of their nodes have left",
			"from", s.First(), "to", s.Last())
		return true, nil
	}
	if err != nil {
		return true, err
	}
	return true, c.writeStatement(ctx, l, signed, before)
}

// latestStatement returns the last statement on the ledger, nil if there is none.
func latestStatement(l Ledger) (*cosign.Signed, error) {
	tx := l.Begin()
	defer tx.Release()
	row, ok := tx.Map(cosign.Table).Get(tables.Z8)
	if !ok {
		return nil, tx.Err()
	}
	return cosign.Parse(row)
}

// collectSignatures signs a statement, and waits for the signatures of others.
func (c *Collector) collectSignatures(ctx context.Context, s *cosign.Statement,
	before *cosign.Signed) (*cosign.Signed, error) {
	signed := &cosign.Signed{Statement: *s}
	if err := c.cfg.Register.CheckStatement(s); err != nil {
		return nil, err
	}
	own, err := cosign.Sign(c.cfg.Random, c.cfg.Key, s)
	if err != nil {
		return nil, err
	}
	signed.Add(own)
	if c.cfg.MLDSA {
		if signed.MLDSA, err = c.mldsaKey.Load().Sign(s); err != nil {
			return nil, err
		}
	}
	if !c.cfg.Majority {
		return signed, nil
	}
	groups := [][]string{s.Nodes}
	if before != nil {
		groups = append(groups, before.Nodes) // these nodes endorse a new group
	}
	c.requestSignatures(ctx, signed, groups)
	return signed, signed.Complete(s.Nodes)
}

// requestSignatures adds the signatures of other nodes. It stops when a majority of each group has
// signed and stragglerTimeout has passed, or after a silence of roundTimeout.
func (c *Collector) requestSignatures(ctx context.Context, signed *cosign.Signed,
	groups [][]string) {
	ctx, timer := silence.WithTimeout(ctx, roundTimeout)
	defer timer.Stop()
	request, err := jsondoc.Marshal(&cosign.Signed{Statement: signed.Statement})
	if err != nil {
		return
	}
	c.cfg.Broadcast(ctx, RequestSignature, request, func(response []byte) {
		var n cosign.NodeSignature
		if jsondoc.Unmarshal(response, &n) != nil || !n.Valid(&signed.Statement, &c.peerKeys) {
			c.cfg.Log.Warn("another node answered with an invalid co-signature")
			return
		}
		signed.Add(n)
		if signed.Complete(groups...) == nil {
			time.AfterFunc(stragglerTimeout, timer.Stop)
		}
	})
}

// writeStatement puts a signed statement on the ledger.
func (c *Collector) writeStatement(ctx context.Context, l Ledger, s *cosign.Signed,
	before *cosign.Signed) error {
	row, err := jsondoc.Marshal(s)
	if err != nil {
		return err
	}
	tx := l.Begin()
	tx.Map(cosign.Table).Put(tables.Z8, row)
	if before == nil || !slices.Equal(before.Nodes, s.Nodes) {
		err = writeHandover(tx, before, s)
	}
	if err != nil {
		tx.Release()
		return err
	}
	return c.submitAndWait(ctx, l, tx)
}

// writeHandover records the first statement of a group, and the last one of the group before, which
// may have ended long ago.
func writeHandover(tx *kv.Tx, statements ...*cosign.Signed) error {
	for _, s := range statements {
		if s == nil {
			continue
		}
		row, err := jsondoc.Marshal(s)
		if err != nil {
			return err
		}
		tx.Map(cosign.HandoverTable).Put(binary.BigEndian.AppendUint64(nil, s.First().Seqno), row)
	}
	return nil
}

func (c *Collector) submitAndWait(ctx context.Context, l Ledger, tx *kv.Tx) error {
	id, err := c.cfg.Submit(tx)
	if err != nil {
		return err
	}
	return l.WaitCommitted(ctx, id)
}
