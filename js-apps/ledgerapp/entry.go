package ledgerapp

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"strings"
	"unicode/utf8"

	"concordat/ledger"
	"concordat/node/app"
)

const defaultCollection = "subledger:0"

// Limits of an entry. Those of tags are Azure's.
const (
	maxCollectionBytes = 1024
	maxTags            = 5
	maxTagCharacters   = 64
)

// The private tables.
var (
	// entries has the newest entry of each collection.
	entries = app.NewMap("ledger.entries", app.String,
		app.Codec[entry]{Encode: encodeEntry, Decode: decodeEntry})
	// collections has only the names, so that a list of them reads no contents.
	collections = app.NewMap("ledger.collections", app.String, app.Bytes)
	// tagged never has a row. Deleting a collection and tag puts the transaction into the index.
	tagged = app.NewMap("ledger.tags", app.JSONOf[[2]string](), app.Bytes)
)

// entry is what a transaction stores under its collection.
type entry struct {
	// secret keeps readers of the public claims digest from guessing the contents.
	secret   [secretBytes]byte
	tags     string // with commas between them
	contents string
}

const (
	secretBytes = 32
	headerBytes = secretBytes + 2 // and the length of the tags
)

// encodeEntry does not write JSON, since parsing that would take half the time of a list.
func encodeEntry(e entry) ([]byte, error) {
	b := append(make([]byte, 0, headerBytes+len(e.tags)+len(e.contents)), e.secret[:]...)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(e.tags)))
	return append(append(b, e.tags...), e.contents...), nil
}

var errShortEntry = errors.New("the entry is cut short")

func decodeEntry(b []byte) (entry, error) {
	if len(b) < headerBytes {
		return entry{}, errShortEntry
	}
	tagBytes, texts := int(binary.LittleEndian.Uint16(b[secretBytes:])), string(b[headerBytes:])
	if tagBytes > len(texts) {
		return entry{}, errShortEntry
	}
	return entry{[secretBytes]byte(b), texts[:tagBytes], texts[tagBytes:]}, nil
}

func (e entry) tagList() []string {
	if e.tags == "" {
		return nil
	}
	return strings.Split(e.tags, ",")
}

// claimsProtocol names the way in which claimsDigest is computed.
const claimsProtocol = "LedgerEntryV1"

// claimsDigest returns what the entry's receipt proves (docs/spec/receipts.md).
func (e entry) claimsDigest(collection string) ledger.Digest {
	var macs []byte
	for _, text := range []string{collection, e.contents} {
		mac := hmac.New(sha256.New, e.secret[:])
		mac.Write([]byte(text))
		macs = mac.Sum(macs)
	}
	value := sha256.Sum256(macs)
	claim := sha256.Sum256(append([]byte(claimsProtocol), value[:]...))
	const claimCount = "\x01\x00\x00\x00"
	return sha256.Sum256(append([]byte(claimCount), claim[:]...))
}

// parseCollection returns the collection that a request names.
func parseCollection(parameter *string) (string, error) {
	name := valueOr(parameter, defaultCollection)
	if len(name) > maxCollectionBytes || !utf8.ValidString(name) {
		return "", invalidInput("collectionId must be UTF-8 of at most %d bytes.",
			maxCollectionBytes)
	}
	return name, nil
}

// validateTags checks at most limit tags, with commas between them.
func validateTags(text string, limit int) error {
	if text == "" {
		return nil
	}
	if strings.Count(text, ",") >= limit {
		return invalidInput("There are more tags than the limit of %d.", limit)
	}
	for tag := range strings.SplitSeq(text, ",") {
		if tag == "" || utf8.RuneCountInString(tag) > maxTagCharacters || !utf8.ValidString(tag) {
			return invalidInput("A tag must be UTF-8 of 1 to %d characters.", maxTagCharacters)
		}
	}
	return nil
}
