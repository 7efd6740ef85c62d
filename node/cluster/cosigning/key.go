package cosigning

import (
	"context"
	"errors"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/retry"
	"concordat/ledger/base/silence"
	"concordat/ledger/cosign"
)

// keyRow has the public half of the key.
var keyRow = tables.Cell[string]{Name: cosign.KeyTable}

var (
	// errPeersUnreachable: another node may hold the key, so none is made.
	errPeersUnreachable = errors.New("the service has an ML-DSA key that this node does not hold, and not every other node answers")
	// errKeyUnavailable: this node does not have the key yet, and does not sign with it.
	errKeyUnavailable = errors.New("no other node gave this one the service's ML-DSA key")
)

// ensureKey makes this node get the service's ML-DSA key, if there is one, so that the key lives as
// long as any node. Like the service's own key it exists only in the memory of all nodes. The
// ledger would keep it sealed under keys that a quantum computer breaks.
//
// The first primary that signs with the key makes it. When every node that had it is gone, as after
// a disaster, the next primary makes another one.
func (c *Collector) ensureKey(ctx context.Context, l Ledger) error {
	published, err := publishedKey(l)
	if err != nil {
		return err
	}
	signsAsPrimary := c.cfg.MLDSA && l.CanReplicate()
	if published == nil {
		if signsAsPrimary {
			return c.makeKey(ctx, l)
		}
		return nil
	}
	if own := c.mldsaKey.Load(); own != nil && own.Public().ID() == published.ID() {
		return nil
	}
	silent, found := c.fetchKey(ctx, published)
	switch {
	case found:
		return nil
	case !signsAsPrimary:
		return errKeyUnavailable
	case silent > 0:
		return errPeersUnreachable
	}
	return c.makeKey(ctx, l)
}

// publishedKey returns the key on the ledger, nil if there is none.
func publishedKey(l Ledger) (*cosign.MLDSAKey, error) {
	tx := l.Begin()
	defer tx.Release()
	text, ok, err := keyRow.Get(tx)
	if err != nil || !ok {
		return nil, err
	}
	return cosign.ParseMLDSAKey([]byte(text))
}

// fetchKey asks the other nodes for the key, and counts those that did not answer.
func (c *Collector) fetchKey(ctx context.Context,
	published *cosign.MLDSAKey) (silent int, found bool) {
	ctx, timer := silence.WithTimeout(ctx, roundTimeout)
	defer timer.Stop()
	silent = c.cfg.Broadcast(ctx, RequestSeed, nil, func(response []byte) {
		key, err := cosign.NewMLDSASigner(response)
		if err == nil && key.Public().ID() == published.ID() {
			c.mldsaKey.Store(key)
			found = true
			timer.Stop()
		}
	})
	return silent, found
}

// makeKey publishes a new key, and then signs with it.
func (c *Collector) makeKey(ctx context.Context, l Ledger) error {
	key, err := cosign.GenerateMLDSA(c.cfg.Random)
	if err != nil {
		return err
	}
	tx := l.Begin()
	if err := keyRow.Put(tx, string(key.Public().PEM())); err != nil {
		tx.Release()
		return err
	}
	c.mldsaKey.Store(key) // others may ask as soon as they see the row
	if err := c.submitAndWait(ctx, l, tx); err != nil {
		return err
	}
	c.cfg.Log.Info("the service has a new ML-DSA key: anybody who checks receipts with it needs new anchors", "key", key.Public().ID())
	return nil
}

// Seed returns the response to RequestSeed. Only nodes that vote may ask.
func (c *Collector) Seed() []byte {
	key := c.mldsaKey.Load()
	if key == nil {
		return nil
	}
	return key.Seed()
}

// commitWaitTimeout is how long a node waits to learn that a root is committed. It learns that at
// most one heartbeat after the primary, unless it is cut off.
const commitWaitTimeout = time.Second

// HandleSignRequest responds to RequestSignature with the signature of this node, if this node
// knows everything in the statement to be true.
func (c *Collector) HandleSignRequest(ctx context.Context, request []byte) ([]byte, error) {
	requested, err := cosign.Parse(request)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, commitWaitTimeout)
	defer cancel()
	for err = c.cfg.Register.CheckStatement(&requested.Statement); errors.Is(err,
		cosign.ErrNotYetCommitted); err =
		c.cfg.Register.CheckStatement(&requested.Statement) {
		if retry.Sleep(ctx, commitWaitTimeout/100) != nil {
			return nil, err
		}
	}
	if err != nil {
		return nil, err
	}
	signature, err := cosign.Sign(c.cfg.Random, c.cfg.Key, &requested.Statement)
	if err != nil {
		return nil, errors.New("this node cannot sign")
	}
	return jsondoc.Marshal(signature)
}
