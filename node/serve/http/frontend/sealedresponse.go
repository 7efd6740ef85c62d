package frontend

import (
	"fmt"
	"net/http"
	"strconv"

	"concordat/node/serve/http/idempotency"
	"concordat/node/serve/http/server"
)

// This file keeps erasable data out of the rows of idempotency keys (docs/spec/http.md, Repeated
// requests). The response may quote such data, and a guess of it could be tested against the digest
// of the request. So a run that touched a subject seals both for its subjects.

// sealedHeadSize bytes come before the response in what is sealed: the digest and the kind.
const sealedHeadSize = len(idempotency.Digest{}) + 1

// sealResponse returns the response for a row of idempotency.KindSealed. Its body is empty if the
// run has touched too many subjects, or has erased one.
func (c *Context) sealResponse(kind idempotency.Kind, response []byte) ([]byte, error) {
	plain := append(make([]byte, 0, sealedHeadSize+len(response)), c.keyed.Content[:]...)
	sealed, _, err := c.erasure.SealForTouched(append(append(plain, byte(kind)), response...))
	if err != nil {
		return nil, err
	}
	outer := ForwardedResponse{
		Status: http.StatusConflict, Body: sealed, Length: -1,
		Fields: []server.Field{headerField(headerFirstStatus, strconv.Itoa(c.Resp.Status))},
	}
	return outer.Marshal()
}

// hideContent replaces the digests that cover the query and the body. Only a request id that may
// name several requests needs them to find its row.
func (c *Context) hideContent() {
	k := c.keyed
	k.Content, k.LegacyKey = digestPath(k.text, c.Local), k.Key
	if k.SealedAlias != nil {
		k.Aliases[1] = k.SealedAlias.Digest()
	}
}

// digestPath returns all that tells two requests with one key apart, once a subject is erased.
func digestPath(key, path string) idempotency.Digest { return digestTexts("path", key, path) }

// sealedAlias names a request by its credentials and its path.
type sealedAlias struct{ c *Context }

// Digest implements idempotency.LazyAlias.
func (a sealedAlias) Digest() idempotency.Digest {
	c := a.c
	return digestTexts("sealed", c.Endpoint.Verb, c.keyed.header, c.keyed.text, c.Session.PeerID(),
		c.Req.Get("authorization"), c.Local)
}

// openRow puts what a row has sealed in its place. If that is gone, the row stays of KindSealed,
// and counts as that of this request if the path is the same.
func (c *Context) openRow(row *idempotency.Row) error {
	outer, err := ParseForwardedResponse(row.Response)
	var plain []byte
	if err == nil && len(outer.Body) > 0 {
		plain, _, err = c.Erasure().Open(outer.Body)
	}
	switch {
	case err != nil:
		return fmt.Errorf("opening a stored response: %w", err)
	case len(plain) >= sealedHeadSize:
		row.Content, row.Kind = idempotency.Digest(plain), idempotency.Kind(plain[sealedHeadSize-1])
		row.Response = plain[sealedHeadSize:]
	case row.Content == digestPath(c.keyed.text, c.Local):
		row.Content = c.keyed.Content
	}
	return nil
}
