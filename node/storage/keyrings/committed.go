package keyrings

import (
	"slices"

	"concordat/governance/tables"
	"concordat/js-apps/erasure"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
)

// The rows of tables.KeyringSecretsTable.
const (
	fileKeyRow = "file"
	nameKeyRow = "name"
)

// secrets are those on the ledger. They open no value without the keyring's file.
type secrets struct{ fileKey, nameKey keyring.Secret }

func readSecrets(tx *kv.Tx) (s secrets) {
	table := tx.Map(tables.KeyringSecretsTable)
	fileKey, _ := table.Get([]byte(fileKeyRow))
	nameKey, _ := table.Get([]byte(nameKeyRow))
	copy(s.fileKey[:], fileKey)
	copy(s.nameKey[:], nameKey)
	return s
}

// readRule returns nil unless erasure is on.
func readRule(tx *kv.Tx) *tables.ErasureRule {
	config, _, _ := tables.Config.Get(tx) // no proposal passes that leaves it unreadable
	return config.Erasure
}

// committedState is what the committed ledger says about the keyring. A puncture cannot be undone,
// so the ring follows nothing else.
type committedState struct {
	record     keyring.Record
	secrets    secrets
	generation uint64
	millis     uint64 // the time of that generation
	punctured  keyring.Spans
	eraEnds    []keyring.EraEnd
	// census is of the newest state. It is nil while the rest has yet to reach the commit.
	census *erasure.Census
}

// generationsPerStep bounds the memory of the transaction that reads them.
const generationsPerStep = 50_000

// advance returns a later state, and the leaves that were punctured since c.
func (c committedState) advance(l Ledger) (next committedState, leaves keyring.Spans, err error) {
	committed := l.Committed().Seqno // before Begin, so that tx has the final rows up to there
	tx := l.Begin()
	defer tx.Release()
	recordSeqno, _ := tx.Map(keyring.PublicTable).Version([]byte(keyring.RecordKey))
	if recordSeqno > committed {
		return c, nil, nil
	}
	era := c.record.Era
	if c.record, _ = keyring.ReadRecord(tx); c.record.Era != era {
		c.eraEnds = erasure.ReadEraEnds(tx)
	}
	c.secrets = readSecrets(tx)
	var spans []keyring.Span
	c.census = nil
	for range generationsPerStep {
		if seqno, ok := erasure.PunctureSeqno(tx, c.generation+1); !ok || seqno > committed {
			c.census = c.takeCensus(tx, spans)
			break
		}
		c.generation++
		spans = append(spans, erasure.PuncturedLeaves(tx, c.generation)...)
	}
	c.millis = erasure.ReadPuncture(tx, c.generation).Millis
	if len(spans) > 0 {
		c.punctured = c.punctured.Union(spans...)
	}
	return c, leaves.Union(spans...), tx.Err()
}

// takeCensus counts the subjects of tx, in which some further leaves are punctured.
func (c *committedState) takeCensus(tx *kv.Tx, further []keyring.Span) *erasure.Census {
	further = slices.Clip(further)
	for g := keyring.ReadGeneration(tx); g > c.generation; g-- {
		further = append(further, erasure.PuncturedLeaves(tx, g)...)
	}
	added := keyring.Spans(nil).Union(further...).Without(c.punctured)
	return erasure.TakeCensus(tx, c.punctured.Count()+added.Count())
}

// unneededLeaves returns those that no subject has.
func (c *committedState) unneededLeaves(tx *kv.Tx) keyring.Spans {
	return c.punctured.Union(erasure.UnusedLeaves(tx)...)
}

// fileName rounds the time up, so that no grace period ends early.
func (c *committedState) fileName() keyring.Name {
	return keyring.Name{
		ID: c.record.ID, Era: c.record.Era, Generation: c.generation,
		Time: (c.millis + 999) / 1000, Grace: c.record.Grace,
	}
}

// isBehind reports whether a file may have erasures that the ledger lacks.
func (c *committedState) isBehind(file keyring.Name) bool {
	return c.record.Fits(file) && file.Compare(c.fileName()) > 0
}

func isLaterInEra(file, other keyring.Name) bool {
	return file.ID == other.ID && file.Era == other.Era && file.Generation > other.Generation
}

// isOfEra reports whether a file was written in the era of the record. Then each of its punctures
// was committed in this history, also those that this ledger does not have.
func (c *committedState) isOfEra(f *keyring.File) bool {
	return f.Name.Era == c.record.Era && f.Service == keyring.ServiceDigest(c.record.Service)
}
