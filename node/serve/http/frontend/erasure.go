package frontend

import (
	"crypto/rand"

	"concordat/js-apps/erasure"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
)

// This file gives a run its access to erasable data (docs/spec/erasure.md).

// CodeKeyringUnavailable is the code of the 503 for a request that needs the keyring of erasable
// data, on a node that cannot use it now.
const CodeKeyringUnavailable = "KeyringUnavailable"

// Erasure returns the session of this run, which ends with its transaction. After
// refusal.ErrNoKeyring the run is dropped, whatever the handler makes of it.
func (c *Context) Erasure() *erasure.Session {
	if c.erasure != nil {
		return c.erasure
	}
	node := c.Frontend.cfg.Erasure
	if node == nil {
		node = withoutErasure{}
	}
	c.erasure = &erasure.Session{
		Node: node, Tx: c.Tx(), ReadOnly: c.Endpoint.Mode != ReadWrite, Random: rand.Reader,
		Now: func() (int64, error) {
			now, err := c.Now()
			return now.UnixMilli(), err
		},
	}
	return c.erasure
}

// withoutErasure is the erasure.Node of a frontend that has none.
type withoutErasure struct{}

func (withoutErasure) Keys(*kv.Tx) (*erasure.Keys, ledger.View, error) {
	return nil, 0, erasure.ErrDisabled
}

func (withoutErasure) CommittedID(ledger.Seqno) (ledger.TxID, bool) { return ledger.TxID{}, false }

// lacksKeyring reports whether this run needed the keyring in vain.
func (c *Context) lacksKeyring() bool { return c.erasure != nil && c.erasure.LacksKeyring() }

// TouchedSubject reports whether this run has sealed, opened or erased anything.
func (c *Context) TouchedSubject() bool { return c.erasure != nil && c.erasure.HasTouched() }

// requireErasureView lets the transaction be sequenced only in the view whose keys it gives out.
func (c *Context) requireErasureView() error {
	if c.erasure == nil || c.erasure.RequiredView() == 0 {
		return nil
	}
	view := c.erasure.RequiredView()
	if c.opts.View != 0 && c.opts.View != view { // an election came during the run
		return refusal.ErrNotPrimary
	}
	c.opts.View = view
	return nil
}
