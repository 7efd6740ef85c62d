// Package ledger has the types that all other packages share: transaction ids, write sets, the
// bytes of a ledger entry, and the digests derived from them.
//
// It is pure: no clock, no randomness, no file, no goroutine.
package ledger

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strconv"
	"strings"
)

// View is a number that grows with each election, the term of Raft. The first view of a new service
// is 2.
type View = uint64

// Seqno is a position in the ledger. The first entry is 1, and 0 means "none".
type Seqno = uint64

// Digest is a SHA-256 digest.
type Digest [sha256.Size]byte

// Hex returns the lower-case hexadecimal form, as CCF writes digests in JSON.
func (d Digest) Hex() string { return hex.EncodeToString(d[:]) }

// IsZero reports whether all bytes are zero, which stands for "no claims".
func (d Digest) IsZero() bool { return d == Digest{} }

// ErrTxID: the text is not a transaction id.
var ErrTxID = errors.New("not a transaction id: want VIEW.SEQNO, two positive decimal numbers")

// TxID names one transaction. The zero value names none.
type TxID struct {
	View  View
	Seqno Seqno
}

// String returns the form used in headers and JSON: "2.15".
func (t TxID) String() string { return string(t.AppendTo(make([]byte, 0, 24))) }

// AppendTo appends what String returns.
func (t TxID) AppendTo(dst []byte) []byte {
	dst = strconv.AppendUint(dst, t.View, 10)
	dst = append(dst, '.')
	return strconv.AppendUint(dst, t.Seqno, 10)
}

// IsZero reports whether t names no transaction.
func (t TxID) IsZero() bool { return t == TxID{} }

// ParseTxID reads "view.seqno". It accepts and drops leading zeros, as CCF does. Signs, blanks,
// zero parts and anything after the seqno are errors.
func ParseTxID(s string) (TxID, error) {
	view, seqno, ok := strings.Cut(s, ".")
	if !ok {
		return TxID{}, ErrTxID
	}
	v, err := parsePositiveUint(view)
	if err != nil {
		return TxID{}, err
	}
	n, err := parsePositiveUint(seqno)
	if err != nil {
		return TxID{}, err
	}
	return TxID{View: v, Seqno: n}, nil
}

func parsePositiveUint(s string) (uint64, error) {
	if s == "" || s[0] < '0' || s[0] > '9' {
		return 0, ErrTxID
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil || n == 0 {
		return 0, ErrTxID
	}
	return n, nil
}
