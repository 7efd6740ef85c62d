package app

import (
	"sync/atomic"

	"concordat/js-apps/erasure"
)

// ErasureStatus describes the last erasure of a subject. Its times are milliseconds since 1970.
type ErasureStatus = erasure.Status

// The states of an erasure, in their order.
const (
	ErasureNone      = erasure.None      // the subject was never erased
	ErasurePending   = erasure.Pending   // an election can still undo the erasure
	ErasureCommitted = erasure.Committed // the service opens nothing that was sealed before
	ErasureComplete  = erasure.Complete  // all have reported that their older keyrings are gone
)

// Errors that the input of a caller can cause.
var (
	// ErrSubject refuses the name of a subject that is empty or has more than 1,024 bytes.
	ErrSubject = erasure.ErrSubject
	// ErrNotSealed refuses bytes that Seal has not returned.
	ErrNotSealed = erasure.ErrNotSealed
)

// Seal encrypts a value so that it opens until the subject is erased (docs/ERASE.md). Members must
// have voted for set_erasure. A subject that is new, or was erased, gets a new key if this
// transaction commits. If the node lacks its keyring here or in one of the functions below, the
// request gets a 503 and writes nothing, whatever the handler returns.
func (c *Ctx) Seal(subject string, value []byte) ([]byte, error) {
	session, id, err := findSubject(c, subject)
	if err != nil {
		return nil, err
	}
	return session.Seal(id, value)
}

// Open decrypts what Seal returned. It returns false once the subject is erased, also for a value
// from a past transaction.
func (c *Ctx) Open(sealed []byte) (value []byte, ok bool, err error) {
	session, err := c.erasureSession()
	if err != nil {
		return nil, false, err
	}
	return session.Open(sealed)
}

// Erase destroys the key of a subject if this transaction commits. It returns false if the subject
// has no key.
func (c *Ctx) Erase(subject string) (bool, error) {
	session, id, err := findSubject(c, subject)
	if err != nil {
		return false, err
	}
	return session.Erase(id)
}

// ErasureStatus returns how far the last erasure of a subject has come, and whether it has a key.
func (c *Ctx) ErasureStatus(subject string) (ErasureStatus, error) {
	session, id, err := findSubject(c, subject)
	if err != nil {
		return ErasureStatus{}, err
	}
	return session.Status(id)
}

// SubjectID returns the 16 bytes that stand for a subject in the keys of tables. They never change.
func (c *Ctx) SubjectID(subject string) ([]byte, error) {
	_, id, err := findSubject(c, subject)
	if err != nil {
		return nil, err
	}
	return id[:], nil
}

// erasureSession implements Tx.
func (c *Ctx) erasureSession() (*erasure.Session, error) {
	if c.sequenced {
		return nil, errf("the transaction is over: use erasable data in the handler")
	}
	return c.fc.Erasure(), nil
}

// erasureSession implements Tx. The current state decides whether a past value opens.
func (p *Past) erasureSession() (*erasure.Session, error) { return p.c.erasureSession() }

func findSubject(tx Tx, subject string) (*erasure.Session, erasure.SubjectID, error) {
	session, err := tx.erasureSession()
	if err != nil {
		return nil, erasure.SubjectID{}, err
	}
	id, err := session.SubjectID(subject)
	return session, id, err
}

// ErasableMap is a table with one sealed value for each subject. Its keys are those of
// Ctx.SubjectID, so the ledger has no subject's name.
type ErasableMap[V any] struct {
	rows  Map[[]byte, []byte]
	value Codec[V]
}

// hasErasableMap is set once the program has made one.
var hasErasableMap atomic.Bool

// NewErasableMap returns the map of a table. If it is called before Main, as for a package's
// variable, the program's command dev switches erasure on.
func NewErasableMap[V any](name string, value Codec[V]) ErasableMap[V] {
	hasErasableMap.Store(true)
	return ErasableMap[V]{NewMap(name, Bytes, Bytes), value}
}

// Rows returns the table as it is stored, for ranges and the index. Ctx.Open opens its values.
func (m ErasableMap[V]) Rows() Map[[]byte, []byte] { return m.rows }

// Get returns the value of a subject. It returns false if there is none, or if it is erased.
func (m ErasableMap[V]) Get(tx Tx, subject string) (value V, ok bool, err error) {
	session, id, err := findSubject(tx, subject)
	if err != nil {
		return value, false, err
	}
	sealed, ok, err := m.rows.Get(tx, id[:])
	if !ok {
		return value, false, err
	}
	row, ok, err := session.Open(sealed)
	if !ok {
		return value, false, err
	}
	value, err = NewMap(m.rows.name, Bytes, m.value).decodeValue(row)
	return value, err == nil, err
}

// Put seals a value for a subject, and stores it.
func (m ErasableMap[V]) Put(tx Tx, subject string, value V) error {
	if err := tx.checkWritable(m.rows.name); err != nil {
		return err
	}
	session, id, err := findSubject(tx, subject)
	if err != nil {
		return err
	}
	row, err := m.value.Encode(value)
	if err != nil {
		return errf("map %q: value: %w", m.rows.name, err)
	}
	sealed, err := session.Seal(id, row)
	if err != nil {
		return err
	}
	return m.rows.Put(tx, id[:], sealed)
}

// Delete removes the row of a subject. Its past values open until Ctx.Erase.
func (m ErasableMap[V]) Delete(tx Tx, subject string) error {
	_, id, err := findSubject(tx, subject)
	if err != nil {
		return err
	}
	return m.rows.Delete(tx, id[:])
}
