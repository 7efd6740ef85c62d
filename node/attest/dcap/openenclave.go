package dcap

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
)

// oeHeaderPrefix is Open Enclave's header of a report: version 1, remote (2), then the length of
// the rest in 8 bytes.
var oeHeaderPrefix = []byte{1, 0, 0, 0, 2, 0, 0, 0}

// oeClaimsPrefix is the beginning of the data that Open Enclave adds after a quote for an enclave
// that asked with custom claims: version 1, one claim, a name of 16 bytes, a value of 32.
var oeClaimsPrefix = append([]byte{
	1, 0, 0, 0, 0, 0, 0, 0,
	1, 0, 0, 0, 0, 0, 0, 0,
	16, 0, 0, 0, 0, 0, 0, 0,
	32, 0, 0, 0, 0, 0, 0, 0,
}, "sgx_report_data\x00"...)

// stripOEHeader removes Open Enclave's header, if there is one.
func stripOEHeader(b []byte) ([]byte, error) {
	rest, wrapped := bytes.CutPrefix(b, oeHeaderPrefix)
	if !wrapped {
		return b, nil
	}
	if len(rest) < 8 || binary.LittleEndian.Uint64(rest) != uint64(len(rest)-8) {
		return nil, malformedf("Open Enclave's header names another length than the file has")
	}
	return rest[8:], nil
}

// parseTrailer checks the bytes after a quote. For SGX these may be custom claims. The report data
// is then their digest, and the claim's value is the report data that the code asked for. CCF's
// nodes on SGX did so. For TDX the bytes may be zeros, which some guests leave from their buffer.
func (q *Quote) parseTrailer(b []byte) error {
	if len(b) == 0 || q.TEE == TDX && len(bytes.Trim(b, "\x00")) == 0 {
		return nil
	}
	value, found := bytes.CutPrefix(b, oeClaimsPrefix)
	if q.TEE != SGX || !found || len(value) != sha256.Size {
		return malformedf("%d unknown bytes follow it", len(b))
	}
	want := [64]byte{}
	digest := sha256.Sum256(b)
	copy(want[:], digest[:])
	if q.ReportData != want {
		return malformedf("the claims after it are not those that it quotes")
	}
	q.ReportData = [64]byte{}
	copy(q.ReportData[:], value)
	return nil
}
