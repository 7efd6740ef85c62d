package ledgerapp

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strings"
)

// A cursor says where a list goes on. It is one parameter in base64url, because Azure's client for
// Python decodes a link and does not encode it again. It begins with a checksum, so that a damaged
// one is refused and does not skip entries. It needs no key: its bearer could ask for the same
// page with parameters, and has to have the role all the same.

const checksumBytes = 12

// encodeCursor returns the cursor for a position in the list of this name.
func encodeCursor(list string, position any) (string, error) {
	payload, err := json.Marshal(position)
	return withChecksum(list, payload), err
}

func withChecksum(list string, payload []byte) string {
	sum := sha256.Sum256(append([]byte(list+"\x00"), payload...))
	return base64.RawURLEncoding.EncodeToString(append(sum[:checksumBytes], payload...))
}

func decodeCursor(list, cursor string, position any) error {
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || len(b) < checksumBytes || withChecksum(list, b[checksumBytes:]) != cursor ||
		json.Unmarshal(b[checksumBytes:], position) != nil {
		return invalidInput("The cursor is not one of this list: follow nextLink unchanged.")
	}
	return nil
}

// nextLink returns the link to a position in the list at a path.
func nextLink(path string, position any) (string, error) {
	cursor, err := encodeCursor(listName(path), position)
	return path + "?cursor=" + cursor, err
}

// listName is the same for a path with and without /app.
func listName(path string) string { return strings.TrimPrefix(path, "/app") }
