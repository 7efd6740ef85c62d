package frontend

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net/http"

	"concordat/node/http/server"
)

// The private tables of requests that have a key. docs/spec/http.md has their formats.
const (
	// IdempotencyTable has the newest responses. It is a ring: the request with the number n has
	// the row n modulo retainedResponses. The names of the other tables begin with its name.
	IdempotencyTable = "ccf.internal.concordat.idempotency"
	// reserveTable has rows that have left the ring, by key, each after its seqno.
	reserveTable = IdempotencyTable + ".reserve"
	// horizonTable has, by owner, a time that is after those of all its forgotten keys.
	horizonTable = IdempotencyTable + ".horizons"
)

// retainedResponses is part of the stored format.
const retainedResponses = 100_000

// storedRow is a row of IdempotencyTable.
type storedRow struct {
	number    uint64
	legacyKey shortDigest // by which nodes that know no labels find the row
	request   shortDigest
	rowLabel
	response []byte // empty if it was too large
}

// rowLabel says whose row it is. A legacy row has no label: its key is its legacyKey, and its owner
// is legacyOwner.
//
// The label is stored as the response's first header, with the name headerReplayed. Nodes that know
// no labels overwrite just that header, so they can serve the row during an upgrade.
type rowLabel struct {
	key, owner shortDigest
	time       unixMillis // of the key; 0 for none
	kind       rowKind
}

type rowKind byte

const (
	rowWithResponse rowKind = iota
	rowTooLarge
	rowOfReusedID // the request id has come with several requests
)

const (
	digestSize       = len(shortDigest{})
	rowHeadSize      = 8 + 2*digestSize
	responseHeadSize = 16 // before the first header
	labelSize        = 2*digestSize + 8 + 1
	// labelPrefix has the lengths of the header's name and value.
	labelPrefix = "\x13\x00\x00\x00" + headerReplayed + "\x29\x00\x00\x00"
)

var errStoredRow = errors.New("a row of " + IdempotencyTable + " is malformed")

// encode returns the row with a response, or with a refusal if that is too large to store.
func (r storedRow) encode(resp *server.Response) []byte {
	if resp.Size()-proofHeaderSize(resp) > maxStoredResponse || resp.Stream != nil {
		return r.encodeRefusal(rowTooLarge)
	}
	label := append(append(make([]byte, 0, labelSize), r.key[:]...), r.owner[:]...)
	label = append(binary.LittleEndian.AppendUint64(label, uint64(r.time)), byte(r.kind))
	fields := append(make([]server.Field, 0, 8), headerField(headerReplayed, string(label)))
	stored := ForwardedResponse{
		Status: resp.Status, Fields: append(fields, resp.Fields...), Body: resp.Body, Length: -1,
	}
	response, err := stored.Marshal()
	if err != nil { // too many headers
		return r.encodeRefusal(rowTooLarge)
	}
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, rowHeadSize+len(response)), r.number)
	return append(append(append(b, r.legacyKey[:]...), r.request[:]...), response...)
}

// encodeRefusal returns a row whose response only nodes that know no labels send.
func (r storedRow) encodeRefusal(kind rowKind) []byte {
	var resp server.Response
	Errorf(http.StatusConflict, CodeResponseNotStored,
		"This request was executed, but its response was not stored.").fillResponse(&resp, nil)
	r.kind = kind
	return r.encode(&resp)
}

// decodeStoredRow returns a row that shares b's memory.
func decodeStoredRow(b []byte) (r storedRow, err error) {
	if len(b) < rowHeadSize {
		return r, errStoredRow
	}
	r.number, r.response = binary.LittleEndian.Uint64(b), b[rowHeadSize:]
	r.legacyKey, r.request = shortDigest(b[8:]), shortDigest(b[8+digestSize:])
	headers := r.response[min(responseHeadSize, len(r.response)):]
	label, ok := bytes.CutPrefix(headers, []byte(labelPrefix))
	if !ok {
		r.key, r.owner = r.legacyKey, legacyOwner
		return r, nil
	}
	if len(label) < labelSize {
		return r, errStoredRow
	}
	r.key, r.owner = shortDigest(label), shortDigest(label[digestSize:])
	r.time = unixMillis(binary.LittleEndian.Uint64(label[2*digestSize:]))
	r.kind = rowKind(label[labelSize-1])
	if r.kind != rowWithResponse {
		r.response = nil
	}
	return r, nil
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
