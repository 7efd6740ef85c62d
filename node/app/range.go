package app

import (
	"bytes"

	"concordat/ledger/kv"
)

// Range selects entries of a map. The zero value selects all.
type Range[K any] struct {
	// Prefix is what the encoded keys begin with.
	Prefix []byte
	// After, if set, leaves out this key and all that would come before it. For the next page, set
	// it to the last key of this one.
	After *K
	// Limit is the greatest number of entries; 0 is no limit.
	Limit int
	// Reverse begins with the greatest key.
	Reverse bool
}

// Entry is a key of a map and its value.
type Entry[K, V any] struct {
	Key   K
	Value V
}

// Range returns entries in byte order of their encoded keys, the transaction's own writes included.
// That is the natural order for String and Bytes, but not for this package's codecs of numbers.
//
// The request runs again if another one writes a key from the start of the range to its last entry,
// or to its end if it has fewer entries than Limit.
func (m Map[K, V]) Range(tx Tx, r Range[K]) (entries []Entry[K, V], err error) {
	t, err := tx.openTable(m.name)
	if err != nil {
		return nil, err
	}
	if r.Limit < 0 {
		return nil, errf("map %q: the limit of a range is %d, want 0 or more", m.name, r.Limit)
	}
	raw := kv.Range{Prefix: r.Prefix, Limit: r.Limit, Reverse: r.Reverse}
	if r.After != nil {
		after, err := m.key.Encode(*r.After)
		if err != nil {
			return nil, errf("map %q: key: %w", m.name, err)
		}
		raw.After = append([]byte{}, after...) // nil would not be the empty key
	}
	t.Range(raw, func(k, v []byte) bool {
		var e Entry[K, V]
		e, err = m.decodeEntry(bytes.Clone(k), bytes.Clone(v)) // a codec may keep its input
		entries = append(entries, e)
		return err == nil
	})
	if err != nil {
		return nil, err
	}
	return entries, nil
}

func (m Map[K, V]) decodeEntry(key, value []byte) (e Entry[K, V], err error) {
	if e.Key, err = m.key.Decode(key); err != nil {
		return e, errf("map %q: a key is not of its type: %w", m.name, err)
	}
	e.Value, err = m.decodeValue(value)
	return e, err
}
