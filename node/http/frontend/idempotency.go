package frontend

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"

	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/node/http/server"
)

// This file answers the repeat of a request with the first response (DESIGN.md, Repeated requests;
// the table is in docs/spec/http.md). The response is stored by the transaction that it belongs
// to, so both are replicated, rolled back and recovered together.

// Idempotency lets the clients of an endpoint repeat a write safely.
type Idempotency struct {
	// RequestIDs are headers, in lower case, that stand in for Idempotency-Key. Clients may use
	// such an id for several requests, and each of those can be repeated. Azure's header is also
	// used for tracing, so it names a repeat only until it has come with another request.
	RequestIDs []string
}

// HeaderIdempotencyKey is the request header with the key.
const HeaderIdempotencyKey = "idempotency-key"

const (
	headerReplayed = "idempotent-replayed"
	// headerKeyEffect tells the client of a key that has no effect.
	headerKeyEffect = "x-concordat-idempotency"
	// headerAzureID has a new UUID for each request, unless the program chose a name to trace by.
	headerAzureID = "x-ms-client-request-id"

	maxIdempotencyKey = 255
	maxStoredResponse = 8 << 10 // headers and body
)

// shortDigest is half of a SHA-256. A collision concerns only its maker, and the key of another
// caller takes a second preimage.
type shortDigest [16]byte

// keyedRequest is a request that has a key.
type keyedRequest struct {
	// key covers endpoint, caller and key, and the request of an app's own request id.
	key shortDigest
	// legacyKey also covers blanks around the key, and the request of a request id.
	legacyKey shortDigest
	request   shortDigest
	owner     shortDigest
	time      unixMillis  // 0 unless the key is a UUIDv7
	standsIn  bool        // the key is a request id
	view      ledger.View // in which it runs
	reuses    *foundRow   // of another request with this request id
	write     ringWrite
}

// replayResponse answers the repeat of a request, for an authenticated caller.
func (c *Context) replayResponse() (replayed bool, err error) {
	c.keyed, err = c.digestKeyedRequest()
	k := c.keyed
	if k == nil {
		return false, err
	}
	row, err := c.findRow(&k.key)
	if row == nil && err == nil && k.legacyKey != k.key {
		row, err = c.findRow(&k.legacyKey)
	}
	switch {
	case err != nil:
		return false, err
	case row == nil:
		return false, c.checkHorizon()
	case row.kind == rowOfReusedID:
		c.keyed = nil
		return false, nil
	case row.request == k.request:
		return true, c.respondAsBefore(row.response, row.seqno)
	case k.standsIn:
		k.reuses = row
		return false, nil
	}
	return false, Errorf(http.StatusUnprocessableEntity, CodeIdempotencyKeyReused,
		"This Idempotency-Key was used for another request: send a new key with each new request.")
}

// digestKeyedRequest returns nil for a request without a key.
func (c *Context) digestKeyedRequest() (*keyedRequest, error) {
	if c.Endpoint.Idempotency == nil || c.Ledger() == nil {
		return nil, nil
	}
	header, key, err := c.Endpoint.Idempotency.findKey(c.Req)
	if key == "" {
		return nil, err
	}
	k := &keyedRequest{
		owner: ownerOf(c.Caller), time: parseKeyTime(key),
		standsIn: header != HeaderIdempotencyKey, view: c.Ledger().View(),
	}
	body := sha256.Sum256(c.Req.Body)
	b := appendTexts(make([]byte, 0, 512), c.Local, c.Query.Raw, c.Req.Get(contentType))
	k.request = digestShort(append(b, body[:]...))

	b = c.appendKey(b[:0], header, key)
	k.key = digestShort(b)
	if k.standsIn && header != headerAzureID {
		k.key = digestShort(append(b, k.request[:]...))
	}

	untrimmed := c.Req.Get(header)
	if !k.standsIn {
		untrimmed = unquoteKey(untrimmed)
	}
	if untrimmed != key {
		b = c.appendKey(b[:0], header, untrimmed)
	}
	if k.standsIn {
		b = append(b, k.request[:]...)
	}
	k.legacyKey = digestShort(b)
	return k, nil
}

func (c *Context) appendKey(b []byte, header, key string) []byte {
	b = appendTexts(b, c.Endpoint.Verb, c.Endpoint.fullPath, header, key)
	return c.appendCaller(b, c.Caller)
}

// findKey returns a request's key and the header that has it; "" for none.
func (i *Idempotency) findKey(req *server.Request) (header, key string, err error) {
	const blanks = " \t"
	if value, ok := req.Lookup(HeaderIdempotencyKey); ok {
		key = unquoteKey(strings.Trim(value, blanks))
		if key == "" || len(key) > maxIdempotencyKey {
			return "", "", Errorf(http.StatusBadRequest, CodeInvalidHeaderValue,
				"Idempotency-Key must have 1 to %d characters: send a new UUIDv7.",
				maxIdempotencyKey)
		}
		return HeaderIdempotencyKey, key, nil
	}
	for _, name := range i.RequestIDs {
		id := strings.Trim(req.Get(name), blanks)
		if id != "" && (name != headerAzureID || parseUUID(id) != [16]byte{}) {
			return name, id, nil
		}
	}
	return "", "", nil
}

// unquoteKey removes the quotes of a structured field.
func unquoteKey(key string) string {
	if n := len(key); n >= 2 && key[0] == '"' && key[n-1] == '"' {
		return key[1 : n-1]
	}
	return key
}

// checkIdempotent refuses a request whose client would repeat it, unless that is safe.
func (c *Context) checkIdempotent() error {
	if !c.wait.idempotent ||
		c.Endpoint.Idempotency != nil && c.Req.Get(HeaderIdempotencyKey) != "" {
		return nil
	}
	return Errorf(http.StatusBadRequest, CodeNotIdempotent,
		"A repeat would run again: send an Idempotency-Key to an endpoint that honours it, or leave out ;idempotent.")
}

// IgnoresKey reports whether the request has an Idempotency-Key that its endpoint does not honour.
func (c *Context) IgnoresKey() bool {
	if c.Endpoint == nil || c.Endpoint.Idempotency != nil {
		return false
	}
	_, ok := c.Req.Lookup(HeaderIdempotencyKey)
	return ok
}

// reportIgnoredKey marks the finished response: also the 504 of a wait, which invites a retry.
// Primary and backup both call it, since either may have an older release or deployment.
func (c *Context) reportIgnoredKey() {
	ignored := c.IgnoresKey() || c.relayed && c.Resp.Get(headerKeyEffect) == "ignored"
	if !ignored {
		return
	}
	c.Resp.Set(headerKeyEffect, "ignored")
	if finish := c.Resp.Later; finish != nil {
		c.Resp.Later = func(resp *server.Response) {
			finish(resp)
			resp.Set(headerKeyEffect, "ignored")
		}
	}
}

// appendCaller appends what tells a caller from all others, and outlasts a renewed token.
func (c *Context) appendCaller(b []byte, id *Identity) []byte {
	switch {
	case id == nil:
	case len(id.Names) > 0:
		b = appendTexts(b, "all", id.Policy)
		for _, name := range id.Names {
			b = c.appendCaller(b, id.Each[name])
		}
		return b
	case id.JWT != nil && id.JWT.Subject != "":
		// Only handlers check these claims, and they do not run for a repeat.
		if claims, err := jsondoc.Parse(id.JWT.Payload); err == nil {
			b = appendBytes(appendTexts(b, "for"),
				claims.Get("aud").Append(append(claims.Get("iss").Append(nil), ',')))
		}
		return appendTexts(b, "subject", id.JWT.KeyIssuer, id.JWT.Subject)
	case id.ID != "":
		return appendTexts(b, "id", id.Policy, id.stableID())
	}
	// The handler may know more than the policy.
	return appendTexts(b, "credentials", c.Session.PeerID(), c.Req.Get("authorization"))
}

func appendTexts(b []byte, texts ...string) []byte {
	for _, text := range texts {
		b = appendBytes(b, text)
	}
	return b
}

func digestShort(b []byte) shortDigest {
	sum := sha256.Sum256(b)
	return shortDigest(sum[:])
}

// findTxID returns the id of the transaction that has a seqno in the history of a snapshot. It
// returns false when the snapshot was rolled back: the seqno may be that of another one by now.
func findTxID(l Ledger, snapshot ledger.TxID, seqno ledger.Seqno) (ledger.TxID, bool) {
	inLedger := func(id ledger.TxID) bool {
		status := l.TxStatus(id)
		return status == "Committed" || status == "Pending"
	}
	for id := (ledger.TxID{View: snapshot.View, Seqno: seqno}); id.View > 0; id.View-- {
		if inLedger(id) {
			return id, inLedger(snapshot)
		}
	}
	return ledger.TxID{}, false
}

// respondAsBefore answers with the response that the transaction at a seqno has stored.
func (c *Context) respondAsBefore(stored []byte, seqno ledger.Seqno) error {
	first, ok := findTxID(c.Ledger(), c.tx.SnapshotID(), seqno)
	if !ok {
		return errStaleSnapshot
	}
	c.repeats = first
	if len(stored) == 0 {
		e := Errorf(http.StatusConflict, CodeResponseNotStored,
			"This request was executed as transaction %s, but its response was too large to store: ask for the status of that transaction.", first)
		e.Header = append(e.Header, headerField(headerTxID, first.String()))
		return e
	}
	in, err := ParseForwardedResponse(stored)
	if err != nil {
		return fmt.Errorf("the stored response of transaction %s: %w", first, err)
	}
	c.Resp.Reset()
	c.Resp.Status, c.Resp.Body = in.Status, bytes.Clone(in.Body)
	c.Resp.Fields = append(c.Resp.Fields, in.Fields...)
	c.Resp.Set(headerReplayed, "true")
	return nil
}
