package erasure

import (
	"concordat/ledger"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
)

const (
	// PuncturesTable has a row for each generation of the keyring: a Puncture and its leaves.
	PuncturesTable = "ccf.internal.concordat.keyring_punctures"
	// CompletionsTable has the time at which all older keyrings than a generation were gone.
	CompletionsTable = "ccf.internal.concordat.keyring_completions"
)

// Puncture describes a generation of the keyring. Neither field ever decreases.
type Puncture struct {
	// Millis is the time, in milliseconds since 1970.
	Millis uint64
	// Erasures counts the subjects that were erased up to and including this generation.
	Erasures uint64
}

func generationKey(generation uint64) []byte { return appendNumbers(nil, generation) }

// ReadPuncture returns the zero value for a generation that does not exist.
func ReadPuncture(tx *kv.Tx, generation uint64) Puncture {
	row, _ := tx.Map(PuncturesTable).Get(generationKey(generation))
	return Puncture{Millis: numberAt(row, 0), Erasures: numberAt(row, 1)}
}

// NewestPuncture returns that of the newest generation.
func NewestPuncture(tx *kv.Tx) Puncture { return ReadPuncture(tx, keyring.ReadGeneration(tx)) }

// PunctureSeqno returns the seqno of the transaction that made a generation.
func PunctureSeqno(tx *kv.Tx, generation uint64) (ledger.Seqno, bool) {
	return tx.Map(PuncturesTable).Version(generationKey(generation))
}

// PuncturedLeaves returns the leaves that a generation takes out of the keyring.
func PuncturedLeaves(tx *kv.Tx, generation uint64) (leaves keyring.Spans) {
	row, _ := tx.Map(PuncturesTable).Peek(generationKey(generation))
	for i := 2; 8*(i+2) <= len(row); i += 2 {
		leaves = append(leaves, keyring.Span{From: numberAt(row, i), To: numberAt(row, i+1)})
	}
	return leaves
}

// AppendPuncture makes a generation that erases no subject. Its time is at least that of the last.
func AppendPuncture(tx *kv.Tx, millis uint64, leaves keyring.Spans) {
	p := NewestPuncture(tx)
	p.Millis = max(p.Millis, millis)
	p.append(tx, leaves)
}

func (p Puncture) append(tx *kv.Tx, leaves keyring.Spans) (generation uint64) {
	row := appendNumbers(nil, p.Millis, p.Erasures)
	for _, span := range leaves {
		row = appendNumbers(row, span.From, span.To)
	}
	generation = keyring.NextGeneration(tx)
	tx.Map(PuncturesTable).Put(generationKey(generation), row)
	return generation
}

// CompletedGeneration returns the newest generation before which no keyring is left.
func CompletedGeneration(tx *kv.Tx) (generation uint64) {
	tx.Map(CompletionsTable).Range(kv.Range{Reverse: true}, func(key, _ []byte) bool {
		generation = numberAt(key, 0)
		return false
	})
	return generation
}

// RecordCompletion records that no keyring from before a generation is left.
func RecordCompletion(tx *kv.Tx, generation, millis uint64) {
	millis = max(millis, ReadPuncture(tx, generation).Millis)
	tx.Map(CompletionsTable).Put(generationKey(generation), appendNumbers(nil, millis))
}

func completedAt(tx *kv.Tx, generation uint64) (millis uint64, ok bool) {
	later := kv.Range{After: generationKey(generation - 1)}
	tx.Map(CompletionsTable).Range(later, func(_, row []byte) bool {
		millis, ok = numberAt(row, 0), true
		return false
	})
	return millis, ok
}
