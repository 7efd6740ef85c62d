package client

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"concordat/ledger/answer"
	"concordat/ledger/proof"
)

// ErrUnproven means that a response has no claims of a provable answer.
var ErrUnproven = errors.New("the answer has no proof")

// Proof returns the proof of a response to the request with this body. Unless the response has its
// receipt, it waits for the commit and fetches that. It does not verify the receipt's signature.
func (c *Client) Proof(ctx context.Context, request []byte, a *Answer) (*proof.Proof, error) {
	claims, err := base64.RawURLEncoding.DecodeString(a.Header.Get(answer.Header))
	if err != nil || len(claims) == 0 || a.TxID().IsZero() {
		return nil, ErrUnproven
	}
	receipt, err := c.receiptOfAnswer(ctx, a)
	if err != nil {
		return nil, err
	}
	p := proof.New(claims, request, a.Body, receipt)
	if _, err := p.Validate(); err != nil {
		return nil, err
	}
	return p, nil
}

func (c *Client) receiptOfAnswer(ctx context.Context, a *Answer) ([]byte, error) {
	if text := a.Header.Get(receiptHeader); text != "" {
		return base64.RawURLEncoding.DecodeString(text)
	}
	if err := c.WaitCommitted(ctx, a.TxID()); err != nil {
		return nil, err
	}
	return c.Receipt(ctx, a.TxID())
}

// AppDigest returns the digest of the deployed JavaScript application, by a linearizable read.
func (c *Client) AppDigest(ctx context.Context) (string, error) {
	a, err := c.Do(ctx, http.MethodGet, "/node/app",
		http.Header{readHeader: {"linearizable"}}, nil)
	if err != nil {
		return "", err
	}
	if a.Status == http.StatusNotFound {
		return "", errors.New("this node does not name its app: ask one that runs Concordat and not CCF")
	}
	if err := a.Err(); err != nil {
		return "", err
	}
	var app answer.App
	if err := json.Unmarshal(a.Body, &app); err != nil {
		return "", fmt.Errorf("GET /node/app: %w", err)
	}
	return app.Digest, nil
}
