// Package erasure seals values for subjects, opens them, and erases subjects, inside a transaction
// (docs/spec/erasure.md). It has the private tables for that. The keys are in ledger/keyring, and
// node/storage/keyrings keeps them on a node.
//
// The package reads no clock, file or global source of randomness, and starts no goroutine.
package erasure

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"concordat/ledger"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
)

// MaxSubjectSize bounds the name of a subject, in bytes.
const MaxSubjectSize = 1024

// Errors that the application or the members must mend. A call may also fail with
// refusal.ErrNoKeyring, after which the client can try again.
var (
	ErrDisabled  = errors.New("erasure is not switched on: members must vote for set_erasure")
	ErrSubject   = fmt.Errorf("the name of a subject must have 1 to %d bytes", MaxSubjectSize)
	ErrNotSealed = errors.New("the bytes were not sealed by a transaction of this service, or were changed")
	ErrReadOnly  = errors.New("a read-only call can neither erase a subject nor seal for a new one: use an endpoint that writes")
	ErrFull      = fmt.Errorf("%d subjects have a key, which is the limit: erase some before you add others", MaxSubjects)
)

// Keys are what a node needs to seal and open. The ring has at least all leaves that no committed
// transaction has punctured. The keys never change: another ring needs new Keys.
type Keys struct {
	Ring    *keyring.Ring
	NameKey keyring.Secret
	// Census is replaced in each round of the node.
	Census atomic.Pointer[Census]

	seeds seedCache
}

// Node is what a Session needs from the node. Any goroutine may use it.
type Node interface {
	// Keys returns the keys and the current view, or ErrDisabled, or refusal.ErrNoKeyring.
	Keys(tx *kv.Tx) (*Keys, ledger.View, error)
	// CommittedID returns the id of the transaction at a seqno, or false if it is not committed.
	CommittedID(seqno ledger.Seqno) (ledger.TxID, bool)
}

// SubjectID stands for the name of a subject in tables and sealed values. It never changes.
type SubjectID [16]byte

// Session is one run's use of erasure. One goroutine uses it.
type Session struct {
	Node Node
	// Tx is the run's own transaction, on the newest state, also when it reads past values.
	Tx       *kv.Tx
	ReadOnly bool
	Random   io.Reader
	// Now returns the time of the transaction, in milliseconds since 1970.
	Now func() (int64, error)

	keys         *Keys
	view         ledger.View
	needsView    bool
	lacksKeyring bool
	touched      touchedSubjects
	rowBuffer    [subjectRowSize]byte
}

// RequiredView returns the view in which the transaction must be sequenced, or 0 for any. Only the
// primary of a view may give out that view's leaves.
func (s *Session) RequiredView() ledger.View {
	if s.needsView {
		return s.view
	}
	return 0
}

// LacksKeyring reports whether a call has failed with refusal.ErrNoKeyring. The run must then be
// dropped: its handler may have taken that for an erasure.
func (s *Session) LacksKeyring() bool { return s.lacksKeyring }

func (s *Session) loadKeys() (err error) {
	if s.keys == nil {
		s.keys, s.view, err = s.Node.Keys(s.Tx)
		s.lacksKeyring = s.lacksKeyring || errors.Is(err, refusal.ErrNoKeyring)
	}
	return err
}

// SubjectID returns the id of a subject's name. It writes nothing.
func (s *Session) SubjectID(name string) (SubjectID, error) {
	if name == "" || len(name) > MaxSubjectSize {
		return SubjectID{}, ErrSubject
	}
	if err := s.loadKeys(); err != nil {
		return SubjectID{}, err
	}
	// Half of the digest is dropped, so it cannot be extended.
	input := append(append(make([]byte, 0, 128), s.keys.NameKey[:]...), name...)
	digest := sha256.Sum256(input)
	return SubjectID(digest[:]), nil
}

// Seal encrypts a value so that it opens until the subject is erased. A subject that is new, or was
// erased, gets a new key.
func (s *Session) Seal(id SubjectID, value []byte) ([]byte, error) {
	if err := s.loadKeys(); err != nil {
		return nil, err
	}
	key, ok := s.keyOf(id, s.readSubject(id))
	if !ok {
		var err error
		if key, err = s.addSubject(id); err != nil {
			return nil, err
		}
	}
	s.touched.add(key.keyRef)
	return sealValue(s.Random, []subjectKey{key}, value)
}

// Open decrypts what Seal or SealForTouched returned. It returns false once a subject of the value
// is erased.
func (s *Session) Open(sealed []byte) (value []byte, ok bool, err error) {
	if err := s.loadKeys(); err != nil {
		return nil, false, err
	}
	refs, err := parseRefs(make([]keyRef, 0, 1), sealed)
	if err != nil {
		return nil, false, err
	}
	keys, ok := s.findKeys(make([]subjectKey, 0, 1), refs)
	if !ok {
		return nil, false, nil
	}
	if value, err = openValue(keys, sealed); err != nil {
		return nil, false, err
	}
	for _, ref := range refs {
		s.touched.add(ref)
	}
	return value, true, nil
}

// HasTouched reports whether the run has sealed or opened a value, or erased a subject.
func (s *Session) HasTouched() bool { return len(s.touched.refs) > 0 }

// SealForTouched encrypts a value so that it opens until one of the subjects is erased that the run
// has touched, which must be at least one. It writes nothing. It returns false if there are more
// than MaxTouched, or if one has no key any more: the run erased it, or discarded its writes.
func (s *Session) SealForTouched(value []byte) (sealed []byte, ok bool, err error) {
	if !s.HasTouched() || len(s.touched.refs) > MaxTouched {
		return nil, false, nil
	}
	keys, ok := s.findKeys(nil, s.touched.refs)
	if !ok {
		return nil, false, nil
	}
	sealed, err = sealValue(s.Random, keys, value)
	return sealed, err == nil, err
}

// findKeys appends the keys for some references. It returns false if one of them is gone.
func (s *Session) findKeys(keys []subjectKey, refs []keyRef) ([]subjectKey, bool) {
	for _, ref := range refs {
		key, ok := s.keyOf(ref.subject, s.readSubject(ref.subject))
		if !ok || key.leaf != ref.leaf {
			return nil, false
		}
		keys = append(keys, key)
	}
	return keys, true
}

// keyOf asks both the row and the ring. The row knows an erasure first. The ring alone knows one
// that a recovery has lost from the ledger.
func (s *Session) keyOf(id SubjectID, row subjectRow) (subjectKey, bool) {
	if row.leaf == noLeaf {
		return subjectKey{}, false
	}
	seed, ok := s.keys.seedOf(row.leaf)
	return subjectKey{keyRef{id, row.leaf}, seed, row.salt}, ok
}
