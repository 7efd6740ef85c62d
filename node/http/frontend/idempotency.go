package frontend

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"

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
	// such an id for several requests, so another request is a new one, and no mistake.
	RequestIDs []string
}

// HeaderIdempotencyKey is the request header with the key.
const HeaderIdempotencyKey = "idempotency-key"

const (
	headerReplayed = "idempotent-replayed"

	maxIdempotencyKey = 255
	maxStoredResponse = 8 << 10 // headers and body
)

// shortDigest is half of a SHA-256. A collision concerns only its maker, and the key of another
// caller takes a second preimage.
type shortDigest [16]byte

// keyedRequest is a request that has a key.
type keyedRequest struct {
	key     shortDigest // of endpoint, caller and key
	request shortDigest
	view    ledger.View // in which it runs
}

// replayResponse answers the repeat of a request, for an authenticated caller.
func (c *Context) replayResponse() (replayed bool, err error) {
	if c.keyed, err = c.digestKeyedRequest(); c.keyed == nil {
		return false, err
	}
	k, index := c.keyed, &c.Frontend.keys
	number, ok, err := index.findNumber(c.Ledger(), k.view, k.key)
	if !ok {
		return false, err
	}
	table, at := c.Tx().Map(IdempotencyTable), index.rowKey(number)
	value, ok := table.Get(at)
	if !ok {
		return false, nil
	}
	switch row, err := decodeStoredRow(value); {
	case err != nil || row.key != k.key || row.number != number: // no attempt has written yet
		return false, err
	case row.request != k.request:
		return false, Errorf(http.StatusUnprocessableEntity, CodeIdempotencyKeyReused,
			"This Idempotency-Key was used for another request: send a new key with each new request.")
	default:
		seqno, _ := table.Version(at)
		return true, c.respondAsBefore(row.response, seqno)
	}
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
	k := &keyedRequest{view: c.Ledger().View()}
	body := sha256.Sum256(c.Req.Body)
	b := appendTexts(make([]byte, 0, 512), c.Local, c.Query.Raw, c.Req.Get(contentType))
	k.request = digestShort(append(b, body[:]...))

	b = appendTexts(b[:0], c.Endpoint.Verb, c.Endpoint.fullPath, header, key)
	b = c.appendCaller(b, c.Caller)
	if header != HeaderIdempotencyKey {
		b = append(b, k.request[:]...)
	}
	k.key = digestShort(b)
	return k, nil
}

// findKey returns a request's key and the header that has it; "" for none.
func (i *Idempotency) findKey(req *server.Request) (header, key string, err error) {
	if key, ok := req.Lookup(HeaderIdempotencyKey); ok {
		if n := len(key); n >= 2 && key[0] == '"' && key[n-1] == '"' { // a structured field
			key = key[1 : n-1]
		}
		if key == "" || len(key) > maxIdempotencyKey {
			return "", "", Errorf(http.StatusBadRequest, CodeInvalidHeaderValue,
				"Idempotency-Key must have 1 to %d characters: send a random UUID.",
				maxIdempotencyKey)
		}
		return HeaderIdempotencyKey, key, nil
	}
	for _, name := range i.RequestIDs {
		if id := req.Get(name); id != "" {
			return name, id, nil
		}
	}
	return "", "", nil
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
		return appendTexts(b, "id", id.Policy, id.ID)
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

// encodeStoredResponse returns nil for a response that is too large to store.
func encodeStoredResponse(resp *server.Response) []byte {
	if resp.Size() > maxStoredResponse || resp.Stream != nil {
		return nil
	}
	stored := ForwardedResponse{
		Status: resp.Status, Fields: resp.Fields, Body: resp.Body, Length: -1,
	}
	b, err := stored.Marshal()
	if err != nil { // too many headers
		return nil
	}
	return b
}

// respondAsBefore answers with the response that the transaction at a seqno has stored.
func (c *Context) respondAsBefore(stored []byte, seqno ledger.Seqno) error {
	first, ok := findTxID(c.Ledger(), c.tx.SnapshotID(), seqno)
	if !ok {
		return errStaleSnapshot
	}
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
	c.repeats = first
	return nil
}

// storeResponse adds the response to the writes of a request with a key.
func (c *Context) storeResponse() error {
	k, index := c.keyed, &c.Frontend.keys
	if k == nil {
		return nil
	}
	number, err := index.assignNumber(c.Ledger(), k.view, k.key)
	if err != nil {
		return err
	}
	row := storedRow{number, k.key, k.request, encodeStoredResponse(c.Resp)}
	table, at := c.tx.Map(IdempotencyTable), index.rowKey(number)
	table.Has(at) // a read, so that two attempts of one request conflict
	table.Put(at, row.encode())
	c.opts.View = k.view
	return nil
}
