package erasure

import (
	"encoding/binary"
	"io"

	"concordat/ledger"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
)

const (
	// SubjectsTable has a row for each SubjectID.
	SubjectsTable = "ccf.internal.concordat.subjects"

	saltSize       = 16
	subjectRowSize = 8 + 8 + saltSize
	// noLeaf is never given to a subject.
	noLeaf keyring.Leaf = 0
)

type subjectRow struct {
	// erasure is the generation of the subject's last erasure, 0 if it had none.
	erasure uint64
	leaf    keyring.Leaf
	// salt is part of the key. A run that is not sequenced leaves its leaf to another subject, but
	// its salt is then gone, so what it sealed never opens.
	salt [saltSize]byte
}

func (s *Session) readSubject(id SubjectID) subjectRow {
	row, _ := s.Tx.Map(SubjectsTable).GetInto(s.rowBuffer[:], id[:])
	if len(row) < subjectRowSize {
		return subjectRow{}
	}
	return subjectRow{numberAt(row, 0), numberAt(row, 1), [saltSize]byte(row[16:])}
}

func (r subjectRow) write(tx *kv.Tx, id SubjectID) {
	row := appendNumbers(make([]byte, 0, subjectRowSize), r.erasure, r.leaf)
	tx.Map(SubjectsTable).Put(id[:], append(row, r.salt[:]...))
}

// readCurrent returns the row of a subject as it would be if each erasure had written it. A
// recovery erases by the leaf alone, and writes no subject's row.
func (s *Session) readCurrent(id SubjectID) subjectRow {
	row := s.readSubject(id)
	if _, hasKey := s.keyOf(id, row); !hasKey && row.leaf != noLeaf {
		if generation := findEraPuncture(s.Tx, row.leaf); generation != 0 {
			return subjectRow{erasure: generation}
		}
	}
	return row
}

// addSubject gives a subject the next leaf of its stripe.
func (s *Session) addSubject(id SubjectID) (subjectKey, error) {
	if s.ReadOnly {
		return subjectKey{}, ErrReadOnly
	}
	row := s.readCurrent(id)
	if _, err := io.ReadFull(s.Random, row.salt[:]); err != nil {
		return subjectKey{}, err
	}
	stripe := s.currentStripe(id)
	if !s.keys.Census.Load().admits(stripe) {
		return subjectKey{}, ErrFull
	}
	row.leaf = stripe.next
	key, ok := s.keyOf(id, row)
	if !ok { // the transaction sees a state from before the puncture of this leaf
		s.lacksKeyring = true
		return subjectKey{}, refusal.ErrNoKeyring
	}
	stripe.next++
	stripe.write(s.Tx)
	row.write(s.Tx, id)
	return key, nil
}

// currentStripe returns the stripe of a subject, moved to the current view.
func (s *Session) currentStripe(id SubjectID) stripe {
	s.needsView = true
	stripe := readStripe(s.Tx, uint64(id[0]%stripes))
	if skipped, ok := stripe.moveTo(s.view); ok {
		stripe.write(s.Tx)
		AppendPuncture(s.Tx, 0, keyring.Spans{skipped})
	}
	return stripe
}

// Erase destroys the key of a subject when the transaction commits. It returns false if the subject
// has no key. In both cases it destroys the keys that rolled-back transactions gave the subject.
func (s *Session) Erase(id SubjectID) (bool, error) {
	if err := s.loadKeys(); err != nil {
		return false, err
	}
	if s.ReadOnly {
		return false, ErrReadOnly
	}
	s.currentStripe(id)
	row := s.readCurrent(id)
	if row.leaf == noLeaf {
		return false, nil
	}
	p := NewestPuncture(s.Tx)
	now, err := s.Now()
	if err != nil {
		return false, err
	}
	p.Erasures, p.Millis = p.Erasures+1, max(p.Millis, uint64(now))
	generation := p.append(s.Tx, keyring.Spans{{From: row.leaf, To: row.leaf + 1}})
	subjectRow{erasure: generation}.write(s.Tx, id)
	s.touched.add(keyRef{id, row.leaf})
	return true, nil
}

// State says how far the last erasure of a subject has come.
type State string

// The states, in their order.
const (
	None      State = "none"      // the subject was never erased
	Pending   State = "pending"   // an election can still undo the erasure
	Committed State = "committed" // the service opens nothing that was sealed before
	Complete  State = "complete"  // all have reported that their older keyrings are gone
)

// Status describes the last erasure of a subject. Its times are milliseconds since 1970.
type Status struct {
	State    State
	ErasedAt int64
	// Transaction is that of the erasure, once it is committed.
	Transaction ledger.TxID
	// CompletedAt is 0 unless the state is Complete.
	CompletedAt int64
	// HasKey says whether the subject has a key now. After an erasure, that is a new one.
	HasKey bool
}

// Status returns how far the last erasure of a subject has come, also if it has a new key since.
func (s *Session) Status(id SubjectID) (Status, error) {
	if err := s.loadKeys(); err != nil {
		return Status{}, err
	}
	row := s.readCurrent(id)
	status := s.statusOf(row.erasure)
	if _, status.HasKey = s.keyOf(id, row); !status.HasKey && row.leaf != noLeaf {
		s.lacksKeyring = true // the ring has an erasure that this state has yet to get
		return Status{}, refusal.ErrNoKeyring
	}
	return status, nil
}

func (s *Session) statusOf(generation uint64) Status {
	if generation == 0 {
		return Status{State: None}
	}
	status := Status{State: Pending, ErasedAt: int64(ReadPuncture(s.Tx, generation).Millis)}
	seqno, isSequenced := PunctureSeqno(s.Tx, generation)
	if !isSequenced {
		return status
	}
	// After a rollback, the transaction at that seqno may not be the one that this run sees.
	txID, isCommitted := s.Node.CommittedID(seqno)
	if !isCommitted || s.Tx.Overtaken() {
		return status
	}
	status.State, status.Transaction = Committed, txID
	if millis, ok := completedAt(s.Tx, generation); ok {
		status.State, status.CompletedAt = Complete, int64(millis)
	}
	return status
}

func appendNumbers(row []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		row = binary.BigEndian.AppendUint64(row, n)
	}
	return row
}

// numberAt returns one of the numbers with which a row begins, 0 if the row is too short.
func numberAt(row []byte, index int) uint64 {
	if len(row) < 8*(index+1) {
		return 0
	}
	return binary.BigEndian.Uint64(row[8*index:])
}
