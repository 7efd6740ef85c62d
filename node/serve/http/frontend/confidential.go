package frontend

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"concordat/ledger/answer"
	"concordat/ledger/kv"
	"concordat/ledger/padding"
	"concordat/node/serve/http/server"
)

// This file gives the entries and responses of a confidential application one form, whatever its
// handlers did (docs/spec/confidential.md).

// The server must be able to pad to every block that members can vote for.
const _ = uint(server.MaxBlock - padding.MaxResponse)

// IsConfidential reports whether the request is for an endpoint of a confidential application.
func (c *Context) IsConfidential() bool { return c.padding.IsSet() }

// MayLog reports whether the host may be told what this request did.
func (c *Context) MayLog() bool { return !c.IsConfidential() || c.Frontend.cfg.Observe != nil }

// HasConfidentialApp reports whether this node serves a confidential application now.
func (f *Frontend) HasConfidentialApp() bool { return f.appPadding().IsSet() }

// appPadding returns the sizes for what the node writes on the application's behalf.
func (f *Frontend) appPadding() padding.Sizes {
	a, c := f.actors[appActor], &Context{Frontend: f, Actor: appActor}
	defer c.releaseTx()
	sizes := a.routes.padding
	if c.Ledger() == nil || a.Open != nil && !a.Open() {
		return sizes
	}
	dynamic, _ := a.dynamicRoutes(c) // an application that cannot be loaded serves nothing
	for r := dynamic; r != nil; r = r.fallback {
		sizes = sizes.Max(r.padding)
	}
	return sizes
}

// padEntry is the last write of a transaction. It also gives one without claims a random digest,
// since the digest is public.
func padEntry(tx *kv.Tx, sizes padding.Sizes, o SubmitOptions) SubmitOptions {
	if !sizes.IsSet() {
		return o
	}
	key := sizes.Key(tx.WriteSet())
	tx.Map(padding.Table).Delete(key)
	if o.Claims.IsZero() {
		rand.Read(o.Claims[:])
		o.RandomClaims = true
	}
	return o
}

// marshalPadded encodes a response for another node or for a row. With a block it adds a header
// that begins with the block, and fills the encoding up to a multiple of it.
func (r ForwardedResponse) marshalPadded(block int) ([]byte, error) {
	if block == 0 {
		return r.Marshal()
	}
	value := strconv.Itoa(block) + " " + strings.Repeat("0", unusedCallerBytes(r.Fields))
	r.Fields = append(slices.Clip(r.Fields), headerField(server.HeaderPadding, value))
	size, err := encodedFieldsSize(r.Fields)
	if err != nil {
		return nil, err
	}
	r.Fields[len(r.Fields)-1].Value += server.Filler(size+len(r.Body), block)
	return r.Marshal()
}

// LeastBlock returns how large a block must be for marshalPadded to fit the response into it.
func (r ForwardedResponse) LeastBlock() int {
	shortest := headerField(server.HeaderPadding, strconv.Itoa(padding.MaxResponse)+" 0")
	size, _ := encodedFieldsSize(append(slices.Clip(r.Fields), shortest)) // Marshal reports it
	return size + unusedCallerBytes(r.Fields) + len(r.Body)
}

// unusedCallerBytes returns how much longer the header with the claims would be if the caller took
// all of its room. Otherwise a long name could tip a response into the next block.
func unusedCallerBytes(fields []server.Field) int {
	claims, caller := findCaller(fields)
	unused := padding.RoundUp(len(caller), padding.CallerBytes) - len(caller)
	encoding := base64.RawURLEncoding
	return encoding.EncodedLen(len(claims)+unused) - encoding.EncodedLen(len(claims))
}

// findCaller returns the claims in the headers of a response, and the JSON of their caller. Either
// is empty if there is none.
func findCaller(fields []server.Field) (claims, caller []byte) {
	header := (&server.Response{Fields: fields}).Get(answer.Header)
	claims, _ = base64.RawURLEncoding.DecodeString(header)
	_, rest, _ := bytes.Cut(claims, []byte(`,"caller":`))
	return claims, rest[:max(bytes.Index(rest, []byte(`,"method":`)), 0)]
}

// adoptPadding takes the padding out of the primary's response. The response is confidential also
// if this node's host has held back the deployment that says so.
func (c *Context) adoptPadding() {
	text, _, found := strings.Cut(c.Resp.Get(server.HeaderPadding), " ")
	if !found {
		return
	}
	c.Resp.Del(server.HeaderPadding)
	sizes := padding.Default
	sizes.Response, _ = strconv.Atoi(text)
	if sizes.Validate() == nil {
		c.padding = sizes
	}
}

// padEventPage fills a page of server-sent events up with a comment. A stream has no headers.
func padEventPage(page []byte, block int) []byte {
	if block == 0 {
		return page
	}
	return slices.Concat([]byte(":"+server.Filler(len(page)+len(":\n"), block)+"\n"), page)
}

// unknownOutcomeError is the timeout of an endpoint that may write. It names no transaction, since
// a refusal has one too, and the client would take its commit for a success.
func unknownOutcomeError() *Error {
	return Errorf(http.StatusGatewayTimeout, CodeCommitTimeout,
		"The request did not commit in time, and may still commit: send it again with the same Idempotency-Key, or read what it would have written.")
}
