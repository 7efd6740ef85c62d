package store

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"concordat/ledger"
	"concordat/ledger/kv"
)

// View implements kv.Base.
func (b *Base) View() (kv.View, error) {
	if err := b.firstFailure(); err != nil {
		return nil, err
	}
	return &snapshotView{b: b, snap: dbOf(b).NewSnapshot()}, nil
}

// snapshotView is a Pebble snapshot.
type snapshotView struct {
	b    *Base
	snap *pebble.Snapshot
}

func (v *snapshotView) Get(dst []byte, mapName string,
	key []byte) ([]byte, ledger.Seqno, bool, error) {
	return v.b.getFrom(v.snap, dst, mapName, key)
}

func (v *snapshotView) Map(name string) (kv.MapRow, bool, error) {
	found, closer, err := v.snap.Get(appendMapKey(nil, name))
	if errors.Is(err, pebble.ErrNotFound) {
		return kv.MapRow{}, false, nil
	}
	if err != nil {
		return kv.MapRow{}, false, fmt.Errorf("read map %q: %w", name, err)
	}
	row, err := parseMapRow(found)
	return row, err == nil, errors.Join(err, closer.Close())
}

func (v *snapshotView) Maps(f func(name string, row kv.MapRow) bool) error {
	return iterateRange(v.snap, []byte{tagMap}, []byte{tagMap + 1},
		func(key, value []byte) (bool, error) {
			row, err := parseMapRow(value)
			return err == nil && f(string(key[1:]), row), err
		})
}

func (v *snapshotView) Scan(mapName string, f func(kv.Row) bool) error {
	return scanMap(v.snap, mapName, nil, f)
}

func (v *snapshotView) ScanFrom(mapName string, from []byte, f func(kv.Row) bool) error {
	return scanMap(v.snap, mapName, from, f)
}

// ScanFrom visits the entries of a map in byte order of key, beginning with the key
// `from`, until f is false. The row's slices are only valid during the call. It sees
// the base as it was when it began.
func (b *Base) ScanFrom(mapName string, from []byte, f func(kv.Row) bool) error {
	if err := b.firstFailure(); err != nil {
		return err
	}
	return scanMap(dbOf(b), mapName, from, f)
}

// Drop removes a map with all its entries. Its cost does not depend on their number. Like Write,
// one goroutine at a time may call it.
func (b *Base) Drop(mapName string) error {
	if err := b.firstFailure(); err != nil {
		return err
	}
	w := dbOf(b).NewBatch()
	defer w.Close() //nolint:errcheck // its memory only
	err := w.DeleteRange(appendName(nil, mapName, endOfName),
		appendName(nil, mapName, pastName), nil)
	if err == nil {
		err = w.Delete(appendMapKey(nil, mapName), nil)
	}
	if err == nil {
		err = commitBatch(b, w)
	}
	if err != nil {
		return fmt.Errorf("drop map %q: %w", mapName, err)
	}
	return b.firstFailure()
}

// pebbleIterable is implemented by the database and its snapshots.
type pebbleIterable interface {
	NewIter(*pebble.IterOptions) (*pebble.Iterator, error)
}

func scanMap(in pebbleIterable, mapName string, first []byte, f func(kv.Row) bool) error {
	from := appendName(nil, mapName, endOfName)
	n := len(from)
	return iterateRange(in, append(from, first...), appendName(nil, mapName, pastName),
		func(key, value []byte) (bool, error) {
			version, value, err := splitValue(value)
			return err == nil && f(kv.Row{Key: key[n:], Value: value, Version: version}), err
		})
}

func iterateRange(in pebbleIterable, from, to []byte,
	f func(key, value []byte) (bool, error)) (err error) {
	it, err := in.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return fmt.Errorf("scan the state: %w", err)
	}
	defer func() {
		if err = errors.Join(err, it.Close()); err != nil {
			err = fmt.Errorf("scan the state: %w", err)
		}
	}()
	for ok := it.First(); ok; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		if more, err := f(it.Key(), value); err != nil || !more {
			return err
		}
	}
	return nil
}

func (v *snapshotView) Close() error { return v.snap.Close() }
