package idempotency

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
)

// The private tables of requests that have a key. docs/spec/http.md has their formats.
const (
	// Table has the newest responses. It is a ring: the request with the number n has the row n
	// modulo Slots. The names of the other tables begin with its name.
	Table = "ccf.internal.concordat.idempotency"
	// ReserveTable has rows that have left the ring, by key, each after its seqno.
	ReserveTable = Table + ".reserve"
	// HorizonTable has, by owner, a time that is after those of all its forgotten keys. Under
	// longer keys it has the traces of keys that such a time does not cover.
	HorizonTable = Table + ".horizons"
)

// Slots is the number of rows in the ring. It is part of the stored format.
const Slots = 100_000

// A row keeps what later versions added as the first headers of its response, so that nodes of
// earlier versions can serve it during an upgrade.
const (
	// LabelHeader is the one header that nodes overwrite which know no labels.
	LabelHeader = "idempotent-replayed"
	// AliasesHeader is in hex, since nodes that know no aliases send it to the caller.
	AliasesHeader = "x-concordat-aliases"
	// AddedHeaders is how many headers a row adds to its response.
	AddedHeaders = 2
)

// storedRow is a row of Table.
type storedRow struct {
	number    uint64
	legacyKey Digest // by which nodes that know no labels find the row
	request   Digest
	rowLabel
	aliases  Aliases // zero in rows of 0.4.0 and earlier
	response []byte  // with the added headers, once it is decoded
}

// rowLabel says whose row it is. A legacy row has no label: its key is its legacyKey, and its owner
// is legacyOwner.
type rowLabel struct {
	key, owner Digest
	time       unixMillis // of the key; 0 for none, negated if it was too far ahead
	kind       Kind
}

// Kind says what the response of a row is.
type Kind byte

// Kinds of rows.
const (
	KindResponse Kind = iota // the request's own
	KindTooLarge             // a refusal in its place, or the response in a compact form
	KindReusedID             // a refusal: the request id has come with several requests
	KindSealed               // a refusal, whose body has the response sealed for erasable subjects
)

const (
	digestSize  = len(Digest{})
	rowHeadSize = 8 + 2*digestSize
	// responseHeadSize bytes come before the first header. The last four count the headers.
	responseHeadSize = 16
	labelSize        = 2*digestSize + 8 + 1
	aliasesSize      = 2 * len(Aliases{}) * digestSize
	// The prefixes have the lengths of the header's name and value.
	labelPrefix   = "\x13\x00\x00\x00" + LabelHeader + "\x29\x00\x00\x00"
	aliasesPrefix = "\x13\x00\x00\x00" + AliasesHeader + "\x40\x00\x00\x00"
	addedSize     = len(labelPrefix) + labelSize + len(aliasesPrefix) + aliasesSize
)

var errStoredRow = errors.New("a row of " + Table + " is malformed")

func (r storedRow) encode() []byte {
	const countAt = responseHeadSize - 4
	order := binary.LittleEndian
	b := order.AppendUint64(make([]byte, 0, rowHeadSize+addedSize+len(r.response)), r.number)
	b = append(append(b, r.legacyKey[:]...), r.request[:]...)
	b = append(b, r.response[:countAt]...)
	b = order.AppendUint32(b, order.Uint32(r.response[countAt:])+AddedHeaders)
	b = append(append(append(b, labelPrefix...), r.key[:]...), r.owner[:]...)
	b = append(order.AppendUint64(b, uint64(r.time)), byte(r.kind))
	b = append(b, aliasesPrefix...)
	for i := range r.aliases {
		b = hex.AppendEncode(b, r.aliases[i][:])
	}
	return append(b, r.response[responseHeadSize:]...)
}

// decodeStoredRow returns a row that shares b's memory.
func decodeStoredRow(b []byte) (r storedRow, err error) {
	if len(b) < rowHeadSize {
		return r, errStoredRow
	}
	r.number, r.response = binary.LittleEndian.Uint64(b), b[rowHeadSize:]
	r.legacyKey, r.request = Digest(b[8:]), Digest(b[8+digestSize:])
	headers := r.response[min(responseHeadSize, len(r.response)):]
	label, ok := bytes.CutPrefix(headers, []byte(labelPrefix))
	if !ok {
		r.key, r.owner = r.legacyKey, legacyOwner
		if len(r.response) == 0 {
			r.kind = KindTooLarge
		}
		return r, nil
	}
	if len(label) < labelSize {
		return r, errStoredRow
	}
	r.key, r.owner = Digest(label), Digest(label[digestSize:])
	r.time = unixMillis(binary.LittleEndian.Uint64(label[2*digestSize:]))
	r.kind = Kind(label[labelSize-1])
	r.aliases = decodeAliases(label[labelSize:])
	return r, nil
}

// decodeAliases returns none unless the headers begin with well-formed ones: in a row of 0.4.0,
// these headers are the application's.
func decodeAliases(headers []byte) (a Aliases) {
	digits, ok := bytes.CutPrefix(headers, []byte(aliasesPrefix))
	if !ok || len(digits) < aliasesSize {
		return a
	}
	for i := range a {
		if _, err := hex.Decode(a[i][:], digits[2*digestSize*i:][:2*digestSize]); err != nil {
			return Aliases{}
		}
	}
	return a
}

func encodeReservedRow(seqno uint64, row []byte) []byte {
	return append(binary.LittleEndian.AppendUint64(make([]byte, 0, 8+len(row)), seqno), row...)
}

func decodeReservedRow(b []byte) (seqno uint64, r storedRow, err error) {
	if len(b) < 8 {
		return 0, r, errStoredRow
	}
	r, err = decodeStoredRow(b[8:])
	return binary.LittleEndian.Uint64(b), r, err
}
