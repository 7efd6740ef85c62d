// Package idempotency stores the responses of writes under their idempotency keys, in the
// transactions of those writes (DESIGN.md). It knows requests only by their digests.
package idempotency

import (
	"crypto/sha256"

	"concordat/ledger"
	"concordat/ledger/kv"
)

// This file reads and writes the rows of keys. The transaction that takes a row out of the ring
// also moves it to the reserve, or its owner's horizon past it, or leaves traces of it. So no state
// lacks all four.

// Digest is half of a SHA-256. A collision concerns only its maker, and the key of another caller
// takes a second preimage.
type Digest [16]byte

// Sum returns the digest of some bytes.
func Sum(b []byte) Digest {
	sum := sha256.Sum256(b)
	return Digest(sum[:])
}

// Ledger is the part of consensus that a Store uses.
type Ledger interface {
	// Begin opens a transaction on the newest applied state.
	Begin() *kv.Tx
	// View returns the current view, 0 while no primary is known.
	View() ledger.View
	// CanReplicate reports whether this node is the primary and able to sequence.
	CanReplicate() bool
}

// NewStore returns a store whose ring has so many rows: Slots, except in tests.
func NewStore(slots uint64) *Store { return &Store{slots: slots} }

// Request is one attempt of a request that has a key.
type Request struct {
	// Key names the key, its caller and the route. Nodes of 0.4.0 find rows only by it.
	Key Digest
	// LegacyKey is the same for nodes before 0.4.0.
	LegacyKey Digest
	// Aliases name the request without its route.
	Aliases Aliases
	// SealedAlias takes the place of the second alias in a row of KindSealed; nil for none.
	SealedAlias LazyAlias
	// Routes identifies all that Key takes from the application, for any request.
	Routes uint64
	// Content tells the request from others with the same key.
	Content Digest
	// SameContents are those under which a trace is of this request, if the key may name several
	// requests. It is nil for any other key.
	SameContents []Digest
	// Owner is the caller on whose account the key is retained.
	Owner Digest
	// View is the only one in which the transaction may be sequenced.
	View ledger.View
	// Clock returns the time that a majority of the nodes confirms, in Unix milliseconds. Only
	// traces need it, and its error is returned as it is.
	Clock func() (int64, error)

	time  unixMillis // 0 unless the key is a UUIDv7
	write ringWrite
}

// SetTime takes the time from the text of a key, if that is a UUIDv7.
func (r *Request) SetTime(key string) { r.time = parseKeyTime(key) }

// Row is what the store has under a key.
type Row struct {
	Kind    Kind
	Content Digest
	// Response is what Put got, after AddedHeaders more headers. It shares the table's memory, and
	// may be empty for KindTooLarge.
	Response []byte
	// Seqno is that of the request's transaction.
	Seqno ledger.Seqno

	number     uint64
	key, owner Digest
	reserved   bool
}

func (r *storedRow) found(seqno ledger.Seqno, reserved bool) *Row {
	return &Row{
		Kind: r.kind, Content: r.request, Response: r.response, Seqno: seqno,
		number: r.number, key: r.key, owner: r.owner, reserved: reserved,
	}
}

// Find returns the row of a request's key, nil if the key is new. If the store cannot tell, the
// error is an *ExpiredError or ErrOtherRoute. ErrTraced and ErrNoRoom also forbid a run.
func (s *Store) Find(l Ledger, tx *kv.Tx, r *Request) (*Row, error) {
	row, err := s.findRow(l, tx, r.View, &r.Key)
	if row == nil && err == nil && r.LegacyKey != r.Key {
		row, err = s.findRow(l, tx, r.View, &r.LegacyKey)
	}
	if row == nil && err == nil {
		row, err = s.findByAlias(l, tx, r)
	}
	if row == nil && err == nil {
		err = s.checkHorizon(tx, r)
	}
	if row == nil && err == nil {
		err = s.checkTraces(tx, r)
	}
	return row, err
}

// findRow returns the row of a key, nil if it has none. The index has all keys of tx, which began
// before.
func (s *Store) findRow(l Ledger, tx *kv.Tx, view ledger.View, key *Digest) (*Row, error) {
	number, ok, err := s.findNumber(l, view, *key)
	if err != nil {
		return nil, err
	}
	if ok {
		ring, at := tx.Map(Table), s.rowKey(number)
		if value, ok := ring.Get(at); ok {
			row, err := decodeStoredRow(value)
			if err != nil || row.key == *key {
				seqno, _ := ring.Version(at)
				return row.found(seqno, false), err
			}
		}
	}
	value, ok := tx.Map(ReserveTable).Get(key[:])
	if !ok {
		return nil, nil
	}
	seqno, row, err := decodeReservedRow(value)
	return row.found(seqno, true), err
}

// Put adds a response to the writes of a request whose key is new. The response is encoded as
// docs/spec/http.md says. End must follow, also after an error.
func (s *Store) Put(l Ledger, tx *kv.Tx, r *Request, kind Kind, response []byte) (err error) {
	r.write, err = s.beginWrite(l, r.View, r.Key)
	if err != nil {
		return err
	}
	if r.write.legacy != nil {
		tx.Map(HorizonTable).Put(legacyOwner[:], r.write.legacy)
	}
	at := s.rowKey(r.write.number)
	if err := s.vacateRow(tx, r, at); err != nil {
		return err
	}
	row := storedRow{
		number: r.write.number, legacyKey: r.LegacyKey, request: r.Content,
		rowLabel: rowLabel{key: r.Key, owner: r.Owner, time: r.timeToStore(), kind: kind},
		aliases:  r.Aliases, response: response,
	}
	tx.Map(Table).Put(at, row.encode())
	return nil
}

// End tells the store whether the writes of Put were sequenced.
func (s *Store) End(r *Request, sequenced bool) {
	if r.write.view != 0 {
		s.endWrite(&r.write, r.Owner, sequenced)
	}
}

// vacateRow reserves or forgets a row of the ring. Its read also makes two attempts of one request
// conflict.
func (s *Store) vacateRow(tx *kv.Tx, r *Request, at []byte) error {
	ring, w := tx.Map(Table), &r.write
	value, ok := ring.Get(at)
	if !ok {
		return nil
	}
	old, err := decodeStoredRow(value)
	if err != nil {
		return err
	}
	s.planReplacement(w, &old)
	if !w.reserves {
		return s.forgetRow(tx, r, &old)
	}
	if w.drops {
		if err := s.forgetReservedRow(tx, r, w.dropped.key[:]); err != nil {
			return err
		}
	}
	seqno, _ := ring.Version(at)
	tx.Map(ReserveTable).Put(w.replaced.key[:], encodeReservedRow(seqno, value))
	return nil
}

func (s *Store) forgetReservedRow(tx *kv.Tx, r *Request, key []byte) error {
	reserve := tx.Map(ReserveTable)
	value, ok := reserve.Get(key)
	if !ok { // it is newer than the snapshot, so the transaction conflicts
		return nil
	}
	_, row, err := decodeReservedRow(value)
	if err != nil {
		return err
	}
	reserve.Delete(key)
	return s.forgetRow(tx, r, &row)
}

// MarkReused overwrites the row of a request id that has come with a second request. Only nodes
// that know no labels send the refusal.
func (s *Store) MarkReused(tx *kv.Tx, r *Request, row *Row, refusal []byte) {
	value := storedRow{
		number: row.number, legacyKey: row.key, aliases: r.Aliases, response: refusal,
		rowLabel: rowLabel{key: row.key, owner: row.owner, kind: KindReusedID},
	}.encode()
	if row.reserved {
		tx.Map(ReserveTable).Put(row.key[:], encodeReservedRow(row.Seqno, value))
		return
	}
	tx.Map(Table).Put(s.rowKey(row.number), value)
}
