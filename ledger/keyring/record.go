package keyring

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"concordat/ledger/kv"
	"concordat/ledger/txtime"
)

const (
	// PublicTable has what anybody may know about the keyring. It is a table that the auditors of
	// earlier releases know, whereas they would remark on each write to a new one.
	PublicTable = txtime.Table
	// RecordKey is the key of the Record, in JSON.
	RecordKey = "keyring"
	// GenerationKey is the key of the number of punctures so far, in decimal.
	GenerationKey = "keyring_generation"
)

// Record says which keyring a ledger needs.
type Record struct {
	Era   uint64 `json:"era"`
	Grace uint64 `json:"grace_seconds"`
	ID    string `json:"id"`
	// Ready: a quorum of the nodes has stored the keyring. Before that nothing is sealed under it,
	// so no recovery needs it.
	Ready bool `json:"ready"`
	// Replaces has the ids of the service's last keyrings before this one, with blanks between
	// them.
	Replaces string `json:"replaces,omitempty"`
	// Service is the id of the key of the service that began the era.
	Service string `json:"service"`
}

// LossID is the text by which members accept the loss of this keyring. It is valid for one era.
func (r Record) LossID() string { return fmt.Sprintf("%s_%d", r.ID, r.Era) }

// Fits reports whether a recovery of this record's ledger can use a file, of whichever era.
func (r Record) Fits(file Name) bool { return file.ID == r.ID }

// Owns reports whether a file is the service's own. No program removes any other.
func (r Record) Owns(file Name) bool {
	return r.Fits(file) || slices.Contains(strings.Fields(r.Replaces), file.ID)
}

// WithID returns the record of a new keyring that takes the place of this one.
func (r Record) WithID(id string) Record {
	const maxReplaced = 16
	ids := strings.Fields(r.ID + " " + r.Replaces)
	r.ID, r.Ready, r.Replaces = id, false, strings.Join(ids[:min(len(ids), maxReplaced)], " ")
	return r
}

// ParseRecord reads the row of RecordKey. It returns false if that is no record.
func ParseRecord(row []byte) (r Record, ok bool) {
	if json.Unmarshal(row, &r) != nil {
		return Record{}, false
	}
	if _, ok = ParseName(Name{ID: r.ID, Era: r.Era, Grace: r.Grace}.String()); !ok {
		return Record{}, false
	}
	return r, true
}

// ReadRecord returns false if the service has no keyring.
func ReadRecord(tx *kv.Tx) (Record, bool) {
	row, _ := tx.Map(PublicTable).Get([]byte(RecordKey))
	return ParseRecord(row)
}

// Write stores the record.
func (r Record) Write(tx *kv.Tx) {
	row, _ := json.Marshal(r) // texts and numbers cannot fail
	tx.Map(PublicTable).Put([]byte(RecordKey), row)
}

// ReadGeneration returns the number of punctures so far.
func ReadGeneration(tx *kv.Tx) uint64 {
	row, _ := tx.Map(PublicTable).Get([]byte(GenerationKey))
	generation, _ := strconv.ParseUint(string(row), 10, 64) // 0 without a row
	return generation
}

// NextGeneration counts one more puncture, and returns its number.
func NextGeneration(tx *kv.Tx) uint64 {
	generation := ReadGeneration(tx) + 1
	tx.Map(PublicTable).Put([]byte(GenerationKey), strconv.AppendUint(nil, generation, 10))
	return generation
}
