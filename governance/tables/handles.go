package tables

import (
	"encoding/json"
	"fmt"
	"sort"

	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// RowError: a row does not have the type of its table. Members can write such rows through
// governance, so it is reported, and never a crash.
type RowError struct {
	Table, Key string
	Err        error
}

func (e *RowError) Error() string {
	if e.Key == ledger.SingleKey {
		return fmt.Sprintf("the row of %s: %v", e.Table, e.Err)
	}
	return fmt.Sprintf("row %q of %s: %v", e.Key, e.Table, e.Err)
}

func (e *RowError) Unwrap() error { return e.Err }

// Rows is a table of JSON rows of type V under text keys. Its methods are thin, because each
// package that uses a table compiles all of them again for that V.
type Rows[V any] struct{ Name string }

// Get reads one row.
func (t Rows[V]) Get(tx *kv.Tx, key string) (v V, ok bool, err error) {
	ok, err = Bytes(t).getJSON(tx, key, &v)
	return v, ok, err
}

// Put writes one row.
func (t Rows[V]) Put(tx *kv.Tx, key string, v V) error { return Bytes(t).putJSON(tx, key, v) }

// Delete removes one row.
func (t Rows[V]) Delete(tx *kv.Tx, key string) { Bytes(t).Delete(tx, key) }

// Each visits the rows in byte order of key, until f returns false or a row cannot be read.
func (t Rows[V]) Each(tx *kv.Tx, f func(key string, v V) bool) error {
	var err error
	Bytes(t).Each(tx, func(key string, b []byte) bool {
		var v V
		if err = Bytes(t).decodeJSON(key, b, &v); err != nil {
			return false
		}
		return f(key, v)
	})
	return err
}

// EachReadable visits the rows in byte order of key, and skips those that cannot be read.
func (t Rows[V]) EachReadable(tx *kv.Tx, f func(key string, v V)) {
	Bytes(t).Each(tx, func(key string, b []byte) bool {
		var v V
		if Bytes(t).decodeJSON(key, b, &v) == nil {
			f(key, v)
		}
		return true
	})
}

// Cell is a table with a single JSON row of type V.
type Cell[V any] struct{ Name string }

// Get reads the row.
func (t Cell[V]) Get(tx *kv.Tx) (v V, ok bool, err error) {
	ok, err = Bytes(t).getJSON(tx, ledger.SingleKey, &v)
	return v, ok, err
}

// Put writes the row.
func (t Cell[V]) Put(tx *kv.Tx, v V) error { return Bytes(t).putJSON(tx, ledger.SingleKey, v) }

// Bytes is a table of raw rows under text keys: certificates, sources, sets.
type Bytes struct{ Name string }

// Get reads one row.
func (t Bytes) Get(tx *kv.Tx, key string) ([]byte, bool) {
	return tx.Map(t.Name).Get([]byte(key))
}

// Has reports whether the row exists.
func (t Bytes) Has(tx *kv.Tx, key string) bool { return tx.Map(t.Name).Has([]byte(key)) }

// Put writes one row.
func (t Bytes) Put(tx *kv.Tx, key string, value []byte) {
	tx.Map(t.Name).Put([]byte(key), value)
}

// Delete removes one row.
func (t Bytes) Delete(tx *kv.Tx, key string) { tx.Map(t.Name).Delete([]byte(key)) }

// Each visits the rows in byte order of key, until f returns false. f may write and delete rows:
// the visit is of the rows at the call.
func (t Bytes) Each(tx *kv.Tx, f func(key string, value []byte) bool) {
	type row struct {
		key   string
		value []byte
	}
	var rows []row
	tx.Map(t.Name).ForEach(func(k, v []byte) bool {
		rows = append(rows, row{string(k), v})
		return true
	})
	sort.Slice(rows, func(i, j int) bool { return rows[i].key < rows[j].key })
	for _, r := range rows {
		if !f(r.key, r.value) {
			return
		}
	}
}

func (t Bytes) getJSON(tx *kv.Tx, key string, into any) (ok bool, err error) {
	b, ok := t.Get(tx, key)
	if !ok {
		return false, nil
	}
	return true, t.decodeJSON(key, b, into)
}

func (t Bytes) decodeJSON(key string, b []byte, into any) error {
	if err := jsondoc.Unmarshal(b, into); err != nil {
		return &RowError{Table: t.Name, Key: key, Err: translateJSONError(err)}
	}
	return nil
}

func (t Bytes) putJSON(tx *kv.Tx, key string, v any) error {
	b, err := jsondoc.Marshal(v)
	if err != nil {
		return &RowError{Table: t.Name, Key: key, Err: err}
	}
	t.Put(tx, key, b)
	return nil
}

// Keys returns the keys of a table in byte order.
func (t Bytes) Keys(tx *kv.Tx) []string {
	keys := []string{}
	t.Each(tx, func(key string, _ []byte) bool {
		keys = append(keys, key)
		return true
	})
	return keys
}

// PEM reads a certificate or key stored as text. Releases 1.x ended such rows with a NUL byte,
// which it drops.
func (t Bytes) PEM(tx *kv.Tx, key string) (string, bool) {
	b, ok := t.Get(tx, key)
	if n := len(b); n > 0 && b[n-1] == 0 {
		b = b[:n-1]
	}
	return string(b), ok
}

// The row types rely on these interfaces.
var _ json.Marshaler = jsondoc.Opaque(nil)
