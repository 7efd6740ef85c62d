// reason.go keeps why a job last failed. That is in a table of its own, which earlier releases
// ignore. Its key is that of the retry, so it never describes another run.

package jobs

import (
	"encoding/hex"
	"encoding/json"
	"strings"

	"concordat/ledger/base/escape"
	"concordat/ledger/kv"
	"concordat/ledger/padding"
)

// ReasonsTable has the reason of each job in RetriesTable.
const ReasonsTable = Table + ".reasons"

// Reason says why a run failed. It has nothing of a request or a table but the status.
type Reason struct {
	Status int `json:"status"`
	// Class, Module and Line are those of an exception, as far as they are known.
	Class  string `json:"class,omitempty"`
	Module string `json:"module,omitempty"`
	Line   int    `json:"line,omitempty"`
}

// Every reason has one length, since the host sees that of a row.
const reasonBytes, maxNameBytes = 512, 200

func (r Reason) encode() []byte {
	r.Class, r.Module = escape.Prefix(r.Class, maxNameBytes), escape.Prefix(r.Module, maxNameBytes)
	text, _ := json.Marshal(r)   // texts and numbers cannot fail
	if len(text) > reasonBytes { // the names are full of escapes
		return Reason{Status: r.Status}.encode()
	}
	return padding.JSON(text, reasonBytes)
}

// PostponeFor records a failure and its reason, in a transaction that has the time now.
func (j Job) PostponeFor(tx *kv.Tx, now int64, why Reason) {
	tx.Map(ReasonsTable).Put(j.moveToRetries(tx, now), why.encode())
}

// ReadReason returns why the job with a Cursor last failed. That is nil if it has not, or if an
// earlier release has run it.
func ReadReason(tx *kv.Tx, cursor string) (r *Reason) {
	text, isRetry := strings.CutPrefix(cursor, Job{table: RetriesTable}.Cursor())
	key, err := hex.DecodeString(text)
	if !isRetry || err != nil {
		return nil
	}
	if row, _ := tx.Map(ReasonsTable).Get(key); json.Unmarshal(row, &r) != nil {
		return nil
	}
	return r
}

// removeRow takes a job out of a table, with its reason.
func removeRow(tx *kv.Tx, table string, key []byte) {
	tx.Map(table).Delete(key)
	if table == RetriesTable {
		tx.Map(ReasonsTable).Delete(key)
	}
}
