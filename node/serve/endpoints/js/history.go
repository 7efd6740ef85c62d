package js

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"

	"concordat/js-apps/api"
	"concordat/ledger/merkle"
	"concordat/node/serve/historical"
	"concordat/node/serve/http/frontend"
)

// handleHistorical runs a handler on the state of a past transaction, named by a request header
// (docs/spec/http.md, Past transactions).
func (a *App) handleHistorical(c *frontend.Context) error {
	text, _ := c.Req.Lookup(historical.TxIDHeader)
	t, err := historical.Query(c, a.cfg.Historical, text)
	if err != nil || t == nil {
		return err
	}
	return a.callHandler(c, &api.Host{
		Tx: c.Tx(), Access: api.AppRO, HistoricalState: newHistoricalState(t),
	})
}

// newHistoricalState returns a transaction in the shape that scripts see. Its parts are made when a
// script uses them.
func newHistoricalState(t *historical.Transaction) *api.State {
	return &api.State{
		ID: t.ID, Begin: t.Begin,
		MakeReceipt: func() (*api.Receipt, error) { return buildReceipt(t) },
	}
}

func buildReceipt(t *historical.Transaction) (*api.Receipt, error) {
	// If no service on the ledger endorsed the signer, the script still gets the rest.
	endorsements, err := t.Certificates()
	if err != nil && !errors.Is(err, historical.ErrUnendorsed) {
		return nil, err
	}
	r := &api.Receipt{
		SignatureB64: base64.StdEncoding.EncodeToString(t.Cover.Node.Signature),
		CertPEM:      t.Cover.Node.Cert,
		NodeID:       t.Cover.Node.NodeID, IsSignature: t.IsSig, Endorsements: endorsements,
		CAEndorsement: t.CAEndorsement(),
	}
	return r, addProof(r, t)
}

// addProof fills in the path from the transaction to the signed root.
func addProof(r *api.Receipt, t *historical.Transaction) error {
	if t.IsSig {
		r.Root = t.Cover.Tree.Root()
		return nil
	}
	path, err := t.Cover.Tree.Path(t.ID.Seqno)
	if err != nil {
		return fmt.Errorf("proof of %s: %w", t.ID, err)
	}
	r.WriteSetDigest = t.Entry.WriteSetDigest()
	r.CommitEvidence = t.Evidence()
	r.ClaimsDigest = t.Entry.Public.Claims
	r.Proof = toProofSteps(path)
	return nil
}

func toProofSteps(path []merkle.Step) []api.ProofStep {
	steps := make([]api.ProofStep, len(path))
	for i, s := range path {
		steps[i] = api.ProofStep{Left: s.Left, Hash: s.Hash}
	}
	return steps
}

// rangeView is ccf.historical for one call.
type rangeView struct{ cache *historical.Cache }

// StateRange implements api.HistoricalView.
func (v rangeView) StateRange(_ context.Context, r api.RangeRequest) ([]*api.State, error) {
	txs, err := v.cache.Range(r.Handle, r.First, r.Last, r.Expiry)
	if err != nil || txs == nil {
		return nil, err
	}
	states := make([]*api.State, len(txs))
	for i, t := range txs {
		states[i] = newHistoricalState(t)
	}
	return states, nil
}

// Drop implements api.HistoricalView.
func (v rangeView) Drop(number uint64) bool { return v.cache.Drop(number) }
