package frontend

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/node/http/server"
)

// This file answers the repeat of a request with the first response (DESIGN.md, Repeated requests;
// the tables are in docs/spec/http.md). The response is stored by the transaction that it belongs
// to, so both are replicated, rolled back and recovered together.

// Idempotency lets the clients of an endpoint repeat a write safely.
type Idempotency struct {
	// RequestIDs are headers, in lower case, that stand in for Idempotency-Key. Clients may use such
	// an id for several requests, so another request is a new one, and no mistake.
	RequestIDs []string
}

// HeaderIdempotencyKey is the request header with the key.
const HeaderIdempotencyKey = "idempotency-key"

const (
	headerReplayed = "idempotent-replayed"

	responsesTable = "ccf.internal.concordat.idempotency.responses"
	expiryTable    = "ccf.internal.concordat.idempotency.expiry"

	maxIdempotencyKey = 255
	maxStoredResponse = 8 << 10 // headers and body
	// retainedResponses is the number of slots in expiryTable. It is part of the stored format.
	retainedResponses = 100_000
)

// shortDigest is half of a SHA-256. A collision concerns only its maker, and the key of another
// caller takes a second preimage.
type shortDigest [16]byte

// keyedRequest is a request that has a key.
type keyedRequest struct {
	key     shortDigest // of endpoint, caller and key
	request shortDigest

	// Its place in the order of expiry, kept for further attempts; view is 0 until it has one.
	number uint64
	view   ledger.View
}

// replayResponse answers the repeat of a request, for an authenticated caller.
func (c *Context) replayResponse() (replayed bool, err error) {
	if c.Endpoint.Idempotency == nil || c.Ledger() == nil {
		c.keyed = nil // the attempt before may have had another application
		return false, nil
	}
	if keyed, err := c.digestKeyedRequest(); !keyed {
		return false, err
	}
	k, responses := c.keyed, c.Tx().Map(responsesTable)
	row, ok := responses.Get(k.key[:]) // two attempts that run at once conflict over this
	if !ok {
		return false, nil
	}
	stored, same := bytes.CutPrefix(row, k.request[:])
	if !same {
		return false, Errorf(http.StatusUnprocessableEntity, CodeIdempotencyKeyReused,
			"This Idempotency-Key was used for another request: send a new key with each new request.")
	}
	seqno, _ := responses.Version(k.key[:])
	first, ok := findTxID(c.Ledger(), c.tx.SnapshotID(), seqno)
	if !ok {
		return false, errStaleSnapshot
	}
	if err := decodeStoredResponse(stored, first, c.Resp); err != nil {
		return false, err
	}
	c.repeats = first
	return true, nil
}

// digestKeyedRequest sets c.keyed for a request with a key.
func (c *Context) digestKeyedRequest() (keyed bool, err error) {
	header, key, err := c.Endpoint.Idempotency.findKey(c.Req)
	if key == "" || err != nil {
		c.keyed = nil
		return false, err
	}
	if c.keyed == nil {
		c.keyed = &keyedRequest{}
	}
	body := sha256.Sum256(c.Req.Body)
	b := appendTexts(make([]byte, 0, 512), c.Local, c.Query.Raw, c.Req.Get(contentType))
	c.keyed.request = digestShort(append(b, body[:]...))

	b = appendTexts(b[:0], c.Endpoint.Verb, c.Endpoint.fullPath, header, key)
	b = c.appendCaller(b, c.Caller)
	if header != HeaderIdempotencyKey {
		b = append(b, c.keyed.request[:]...)
	}
	c.keyed.key = digestShort(b)
	return true, nil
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

// decodeStoredResponse makes resp the response of the transaction first.
func decodeStoredResponse(stored []byte, first ledger.TxID, resp *server.Response) error {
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
	resp.Reset()
	resp.Status, resp.Body = in.Status, bytes.Clone(in.Body)
	resp.Fields = append(resp.Fields, in.Fields...)
	resp.Set(headerReplayed, "true")
	return nil
}

// storeResponse adds the response to the writes of a request with a key, and expires an old one.
func (c *Context) storeResponse() error {
	k := c.keyed
	if k == nil {
		return nil
	}
	slot, expired, err := c.takeExpirySlot()
	if err != nil {
		return err
	}
	responses := c.tx.Map(responsesTable)
	if expired != nil {
		responses.Delete(expired)
	}
	responses.Put(k.key[:], append(k.request[:], encodeStoredResponse(c.Resp)...))
	row := binary.BigEndian.AppendUint64(make([]byte, 0, expiryRowSize), k.number)
	c.tx.Map(expiryTable).Put(slot, append(row, k.key[:]...))
	return nil
}

// A row of expiryTable is a request's number and its key in responsesTable.
const (
	numberSize    = 8
	expiryRowSize = numberSize + len(shortDigest{})
)

var errExpiryRow = errors.New("a row of " + expiryTable + " is malformed")

// takeExpirySlot numbers the request. It returns its slot, and the key that has it now, if any.
func (c *Context) takeExpirySlot() (slot, expired []byte, err error) {
	k, counter := c.keyed, &c.Frontend.keyedWrites
	for {
		if view := c.Session.View; k.view == 0 || k.view != view {
			if k.number, err = counter.takeNumber(c.Ledger(), view); err != nil {
				return nil, nil, err
			}
			k.view = view
		}
		slot = binary.BigEndian.AppendUint32(nil, uint32(k.number%counter.slots))
		switch row, ok := c.tx.Map(expiryTable).Get(slot); {
		case !ok:
			return slot, nil, nil
		case len(row) != expiryRowSize:
			return nil, nil, errExpiryRow
		case binary.BigEndian.Uint64(row) < k.number:
			return slot, row[numberSize:], nil
		}
		k.view = 0 // a later request has the slot: this one waited for a whole round
	}
}

// keyedWriteCounter numbers the writes that have a key. It is in the primary's memory, because all
// writers would conflict over a row.
type keyedWriteCounter struct {
	slots uint64

	mu   sync.Mutex  // guards what follows
	view ledger.View // in which next was read from the table
	next uint64
}

// takeNumber returns the next number. The first call of a view finds where the last primary ended.
func (w *keyedWriteCounter) takeNumber(l Ledger, view ledger.View) (uint64, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if view == 0 || view != w.view {
		if view == 0 || !l.CanReplicate() || l.View() != view {
			return 0, refusal.ErrNotPrimary
		}
		next, err := readNextNumber(l.Begin())
		if err != nil {
			return 0, fmt.Errorf("reading the store: %w", err)
		}
		w.view, w.next = view, next
	}
	w.next++
	return w.next - 1, nil
}

// readNextNumber returns the number after the highest in expiryTable, and releases tx.
func readNextNumber(tx *kv.Tx) (next uint64, err error) {
	defer tx.Release()
	tx.Map(expiryTable).ForEach(func(_, row []byte) bool {
		if len(row) == expiryRowSize {
			next = max(next, binary.BigEndian.Uint64(row)+1)
		}
		return true
	})
	return next, tx.Err()
}
