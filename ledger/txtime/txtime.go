// Package txtime has the time of transactions: its row in the ledger, the choice of it, and its
// comparison with other clocks (docs/spec/time.md). Times are milliseconds since 1970. The package
// reads no clock, and starts no goroutine.
package txtime

import (
	"strconv"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/kv"
	"concordat/ledger/receipt"
)

// Table has a row with the time of the newest transaction that asked for it, in decimal. CCF no
// longer uses this table. Auditors of earlier releases know its name, whereas they would remark on
// each write to a new one.
const Table = "public:ccf.internal.values"

// Max is the last time: the end of the year 9999.
const Max = 253_402_300_799_999

var rowKey = []byte(ledger.SingleKey)

// Recorded returns the newest time that tx sees, 0 if there is none. It adds no dependency.
func Recorded(tx *kv.Tx) int64 {
	row, _ := tx.Map(Table).Peek(rowKey)
	return parseRow(row)
}

// Record writes the time of tx, which is no less than Recorded. The transaction then conflicts if
// one with a later time is sequenced first.
func Record(tx *kv.Tx, millis int64) {
	var buf [20]byte
	tx.Map(Table).Raise(rowKey, strconv.AppendInt(buf[:0], millis, 10))
}

// Written returns the time that a transaction recorded, 0 if it has none.
func Written(ws ledger.WriteSet) int64 {
	row, _ := ws.Single(Table)
	return parseRow(row)
}

func parseRow(row []byte) int64 {
	millis, err := strconv.ParseInt(string(row), 10, 64)
	if err != nil || millis < 0 || millis > Max {
		return 0
	}
	return millis
}

// Signed returns the time and the seqno of the newest signature that tx sees, or zeros.
func Signed(tx *kv.Tx) (millis int64, seqno ledger.Seqno) {
	row, _ := tx.Map(receipt.COSESignaturesTable).Peek(rowKey)
	message, _ := receipt.ParseCOSERow(row) // after an error, ParseRoot fails too
	signature, err := cose.ParseRoot(message)
	if err != nil {
		return 0, 0
	}
	return int64(min(signature.IssuedAt, Max/1000)) * 1000, signature.TxID.Seqno
}
