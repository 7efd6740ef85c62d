package events

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
)

const (
	digestBytes = 16
	cursorBytes = 8 + digestBytes
)

// chainDigest covers an account and all its events up to one.
type chainDigest [digestBytes]byte

// Cursor is a place among the events of one account, and says nothing of others. A number alone
// would not do: after a recovery that lost events, new ones get the same numbers.
type Cursor struct {
	number uint64 // of the event before it; the first has 1
	digest chainDigest
}

// advance returns the cursor after the next event, whose row begins with this cursor's digest.
func (c Cursor) advance(row []byte) Cursor {
	sum := sha256.Sum256(row)
	return Cursor{c.number + 1, chainDigest(sum[:])}
}

func (c Cursor) encode() []byte {
	return append(binary.BigEndian.AppendUint64(nil, c.number), c.digest[:]...)
}

func decodeCursor(b []byte) Cursor {
	return Cursor{binary.BigEndian.Uint64(b), chainDigest(b[8:])}
}

// String returns the form that clients get.
func (c Cursor) String() string { return base64.RawURLEncoding.EncodeToString(c.encode()) }

// ParseCursor reads what String returned.
func ParseCursor(text string) (c Cursor, ok bool) {
	if len(text) != base64.RawURLEncoding.EncodedLen(cursorBytes) {
		return c, false
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) != cursorBytes {
		return c, false
	}
	return decodeCursor(b), true
}
