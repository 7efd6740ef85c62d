package disclosed

import (
	"bytes"
	"encoding/json"
	"time"
	"unicode/utf8"

	"concordat/ledger"
	"concordat/ledger/disclosure"
	"concordat/node/tools/audit/rowtext"
)

// Values of Record.Change.
const (
	ChangeWrite  = "write"
	ChangeRemove = "remove"
	// ChangeGap marks a record that is no row. Its value names the gap.
	ChangeGap = "gap"
)

// Record is a row for people and their programs. Table, key and value are as rowtext prints them.
type Record struct {
	View     ledger.View  `json:"view,omitempty"`
	Seqno    ledger.Seqno `json:"seqno"`
	SignedAt string       `json:"signed_at,omitempty"`
	Table    string       `json:"table"`
	Change   string       `json:"change"`
	Key      string       `json:"key"`
	Value    string       `json:"value"`
	// Fields has the members of a value that is a JSON object.
	Fields map[string]json.RawMessage `json:"fields,omitempty"`
}

func newRecord(table string, row *disclosure.Row) *Record {
	r := &Record{
		View: row.View, Seqno: row.Seqno, SignedAt: row.SignedAt.UTC().Format(time.RFC3339),
		Table: rowtext.Format([]byte(table)), Change: ChangeWrite, Key: rowtext.Format(row.Key),
		Value: rowtext.Format(row.Value), Fields: parseFields(row.Value),
	}
	if row.Removed {
		r.Change = ChangeRemove
	}
	return r
}

func newGapRecord(table string, g Gap) *Record {
	return &Record{
		Seqno: g.First, Table: rowtext.Format([]byte(table)), Change: ChangeGap, Value: g.String(),
	}
}

// parseFields returns nil unless the value is a JSON object. Numbers keep all their digits.
func parseFields(value []byte) (fields map[string]json.RawMessage) {
	if !bytes.HasPrefix(bytes.TrimSpace(value), []byte("{")) || !utf8.Valid(value) ||
		json.Unmarshal(value, &fields) != nil {
		return nil
	}
	return fields
}
