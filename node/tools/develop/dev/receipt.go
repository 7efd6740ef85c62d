package dev

import (
	"context"
	"fmt"
	"time"

	"concordat/ledger"
	"concordat/ledger/receipt"
)

// receiptTimeout is how long the page waits for a commit and its receipt.
const receiptTimeout = 30 * time.Second

// pageReceipt is a receipt with the verdict on it.
type pageReceipt struct {
	// Verified: it proves this transaction by the service's certificate. If not, Problem says why.
	Verified bool   `json:"verified"`
	Problem  string `json:"problem,omitempty"`
	// Signature: it is a valid receipt of a signature, so no request wrote this transaction.
	Signature bool   `json:"signature,omitempty"`
	Root      string `json:"root,omitempty"`
	Node      string `json:"node,omitempty"`
	Claims    string `json:"claims_digest,omitempty"`
	Text      string `json:"text"`
}

// fetchReceipt waits for the receipt of a transaction, and verifies it.
func (p *Page) fetchReceipt(ctx context.Context, txid string) (*pageReceipt, error) {
	id, err := ledger.ParseTxID(txid)
	if err != nil {
		return nil, fmt.Errorf("%q is no transaction id: want one such as 2.145", txid)
	}
	cert, err := p.readCredential(serviceCertFile)
	if err != nil {
		return nil, err
	}
	c, err := p.connect("")
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, receiptTimeout)
	defer cancel()
	if err := c.WaitCommitted(ctx, id); err != nil {
		return nil, err
	}
	text, err := c.Receipt(ctx, id)
	if err != nil {
		return nil, err
	}
	return verifyReceipt(text, cert, id), nil
}

func verifyReceipt(text, serviceCert []byte, id ledger.TxID) *pageReceipt {
	r := &pageReceipt{Text: textOrHex(text)}
	switch v, err := receipt.Verify(text, serviceCert, receipt.Options{}); {
	case err != nil:
		r.Problem = err.Error()
	case v.Proves != receipt.ProvesTransaction:
		r.Signature, r.Problem = v.Proves == receipt.ProvesSignature, "it names no transaction"
	case v.TxID != id:
		r.Problem = fmt.Sprintf("it proves transaction %s, and not %s", v.TxID, id)
	default:
		r.Verified, r.Root, r.Node = true, v.Root.Hex(), v.SignedBy
		if !v.Claims.IsZero() {
			r.Claims = v.Claims.Hex()
		}
	}
	return r
}
