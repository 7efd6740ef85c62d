package idempotency

import (
	"encoding/binary"
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/kv"
)

// This file finds the rows that were stored under other routes than today's.

// Aliases are names of a request that outlast an update of the application. A zero one is absent.
type Aliases [2]Digest

// LazyAlias is an alias that is only computed if some row may have it.
type LazyAlias interface{ Digest() Digest }

// sealedMark is among the keys of an aliasIndex that has a row of KindSealed.
var sealedMark = Digest{1}

// ErrOtherRoute refuses a key that 0.4.0 may have stored under a route that has changed since.
var ErrOtherRoute = errors.New("an equal request was stored under a key of the same millisecond")

// aliasIndex has the aliases of the rows of one state. Writes do not change it: it is read again
// when the routes change, and later rows are found by their keys.
type aliasIndex struct {
	keys   map[Digest]Digest // nil until it is read
	seqno  ledger.Seqno      // of that state
	routes uint64            // under which all later rows were stored
	mixed  bool              // some may have been stored under others
}

// likeness stands in for the aliases of a row that has none. Two requests may share it.
func likeness(owner, content Digest, time unixMillis) Digest {
	b := append(append(make([]byte, 0, 2*digestSize+8), owner[:]...), content[:]...)
	return Sum(binary.LittleEndian.AppendUint64(b, uint64(time)))
}

func (s *Store) findByAlias(l Ledger, tx *kv.Tx, r *Request) (*Row, error) {
	keys, err := s.loadAliases(l, r, tx.SnapshotID().Seqno)
	if err != nil {
		return nil, err
	}
	find := func(alias Digest) (*Row, error) {
		key, ok := keys[alias]
		if !ok {
			return nil, nil
		}
		return s.findRow(l, tx, r.View, &key)
	}
	for _, alias := range r.Aliases {
		if row, err := find(alias); row != nil || err != nil {
			return row, err
		}
	}
	if _, ok := keys[sealedMark]; ok && r.SealedAlias != nil {
		if row, err := find(r.SealedAlias.Digest()); row != nil || err != nil {
			return row, err
		}
	}
	row, err := find(likeness(r.Owner, r.Content, r.time))
	if row != nil && err == nil {
		err = ErrOtherRoute
	}
	return nil, err
}

// loadAliases returns a map that never changes. It has each row that a snapshot shows, and that was
// stored under other routes than the request's.
func (s *Store) loadAliases(l Ledger, r *Request,
	snapshot ledger.Seqno) (map[Digest]Digest, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.enterView(l, r.View); err != nil {
		return nil, err
	}
	a := &s.aliases
	a.mixed = a.mixed || a.routes != r.Routes
	// Requests that began around an update come in any order, and do not each read the tables.
	if a.keys != nil && (!a.mixed || snapshot <= a.seqno) {
		return a.keys, nil
	}
	tx := l.Begin()
	defer tx.Release()
	keys, err := readAliases(tx)
	if err != nil {
		return nil, fmt.Errorf("reading the stored responses: %w", err)
	}
	*a = aliasIndex{keys: keys, seqno: tx.SnapshotID().Seqno, routes: r.Routes}
	return keys, nil
}

func readAliases(tx *kv.Tx) (keys map[Digest]Digest, err error) {
	keys = map[Digest]Digest{}
	add := func(row storedRow, malformed error) bool {
		if row.aliases == (Aliases{}) && row.time != 0 {
			keys[likeness(row.owner, row.request, row.time)] = row.key
		}
		if row.kind == KindSealed {
			keys[sealedMark] = row.key
		}
		for _, alias := range row.aliases {
			if alias != (Digest{}) {
				keys[alias] = row.key
			}
		}
		err = errors.Join(err, malformed)
		return err == nil
	}
	tx.Map(ReserveTable).ForEach(func(_, value []byte) bool {
		_, row, malformed := decodeReservedRow(value)
		return add(row, malformed)
	})
	tx.Map(Table).ForEach(func(_, value []byte) bool { return add(decodeStoredRow(value)) })
	return keys, errors.Join(err, tx.Err())
}
