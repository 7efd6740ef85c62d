package app

import (
	"strings"

	"concordat/js-apps/erasure"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// Tx gives access to maps: the *Ctx of a request, or a *Past to read the writes of one committed
// transaction.
type Tx interface {
	openTable(name string) (*kv.Map, error)
	checkWritable(name string) error
	erasureSession() (*erasure.Session, error)
}

// Map is a table of the service with typed keys and values. Everybody with the ledger can read
// tables whose names begin with "public:". All others are encrypted. Errors of the methods are
// about tables and rows, not about the caller's request: handlers return them unchanged.
type Map[K, V any] struct {
	name  string
	key   Codec[K]
	value Codec[V]
}

// NewMap returns the map of a table. It has no cost, and may be a package's variable.
func NewMap[K, V any](name string, key Codec[K], value Codec[V]) Map[K, V] {
	return Map[K, V]{name, key, value}
}

// Name returns the table's name.
func (m Map[K, V]) Name() string { return m.name }

// In returns the same map under another name, for tables whose names come from requests.
func (m Map[K, V]) In(name string) Map[K, V] { m.name = name; return m }

// Get returns the value of a key.
func (m Map[K, V]) Get(tx Tx, key K) (value V, ok bool, err error) {
	t, k, err := m.tableAndKey(tx, key)
	if err != nil {
		return value, false, err
	}
	row, ok := t.Get(k)
	if !ok {
		return value, false, nil
	}
	value, err = m.decodeValue(row)
	return value, err == nil, err
}

// Has reports whether a key has a value.
func (m Map[K, V]) Has(tx Tx, key K) (bool, error) {
	t, k, err := m.tableAndKey(tx, key)
	return err == nil && t.Has(k), err
}

// Put sets the value of a key.
func (m Map[K, V]) Put(tx Tx, key K, value V) error {
	t, k, err := m.tableAndKey(tx, key)
	if err != nil {
		return err
	}
	v, err := m.value.Encode(value)
	if err != nil {
		return errf("map %q: value: %w", m.name, err)
	}
	if err := tx.checkWritable(m.name); err != nil {
		return err
	}
	t.Put(k, v)
	return nil
}

// Delete removes a key. It is not an error if the key has no value: an index then lists the
// transaction under the key all the same, and the state has no row for it.
func (m Map[K, V]) Delete(tx Tx, key K) error {
	t, k, err := m.tableAndKey(tx, key)
	if err != nil {
		return err
	}
	if err := tx.checkWritable(m.name); err != nil {
		return err
	}
	t.Delete(k)
	return nil
}

// Clear removes all keys.
func (m Map[K, V]) Clear(tx Tx) error {
	t, err := tx.openTable(m.name)
	if err != nil {
		return err
	}
	if err := tx.checkWritable(m.name); err != nil {
		return err
	}
	t.Clear()
	return nil
}

// Size returns the number of keys.
func (m Map[K, V]) Size(tx Tx) (int, error) {
	t, err := tx.openTable(m.name)
	if err != nil {
		return 0, err
	}
	return t.Size(), nil
}

// Each visits the map as it is at the call, until f returns false: first the stored entries in byte
// order of the keys, then the transaction's own writes.
func (m Map[K, V]) Each(tx Tx, f func(K, V) bool) error {
	t, err := tx.openTable(m.name)
	if err != nil {
		return err
	}
	var bad error
	t.ForEach(func(k, v []byte) bool {
		var e Entry[K, V]
		e, bad = m.decodeEntry(k, v)
		return bad == nil && f(e.Key, e.Value)
	})
	return bad
}

// PreviousWrite returns the seqno of the newest transaction before this one that wrote the key;
// false when the key has no value.
func (m Map[K, V]) PreviousWrite(tx Tx, key K) (ledger.Seqno, bool, error) {
	t, k, err := m.tableAndKey(tx, key)
	if err != nil {
		return 0, false, err
	}
	version, ok := t.Version(k)
	return version, ok, nil
}

func (m Map[K, V]) tableAndKey(tx Tx, key K) (*kv.Map, []byte, error) {
	t, err := tx.openTable(m.name)
	if err != nil {
		return nil, nil, err
	}
	k, err := m.encodeKey(key)
	return t, k, err
}

func (m Map[K, V]) encodeKey(key K) ([]byte, error) {
	k, err := m.key.Encode(key)
	if err != nil {
		return nil, errf("map %q: key: %w", m.name, err)
	}
	return k, nil
}

func (m Map[K, V]) decodeValue(row []byte) (V, error) {
	v, err := m.value.Decode(row)
	if err != nil {
		err = errf("map %q: a value is not of its type, was it written by something else? %w",
			m.name, err)
	}
	return v, err
}

// The service's own tables have reserved names. Applications can read the public ones, and write
// none.
const (
	publicPrefix   = "public:"
	reservedPrefix = "ccf."
)

func classifyTableName(name string) (isReserved, public bool) {
	bare, public := strings.CutPrefix(name, publicPrefix)
	return strings.HasPrefix(bare, reservedPrefix), public
}

func checkNameReadable(name string) error {
	if r, public := classifyTableName(name); r && !public {
		return errf("map %q is the service's own and not for applications: choose a name that does not begin with ccf.", name)
	}
	return nil
}

func checkNameWritable(name string) error {
	if r, _ := classifyTableName(name); r {
		return errf("map %q is the service's own, applications only read it: choose a name that does not begin with ccf.", name)
	}
	return nil
}
