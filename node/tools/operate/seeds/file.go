package seeds

import (
	"bytes"
	"encoding/json"
	"slices"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
)

const maxFileBytes = 64 << 10

// Read returns the book in a file. It begins a new one if that is missing, damaged, or of other
// seeds, which may be another service's.
func Read(path string, seeds []string) *Book {
	text, _ := textfile.ReadBounded(path, maxFileBytes)
	return parse(text, seeds)
}

func parse(text []byte, seeds []string) *Book {
	var b Book
	if json.Unmarshal(text, &b) != nil || !slices.Equal(b.Seeds, seeds) {
		return &Book{Seeds: seeds}
	}
	return &Book{
		seeds, wellFormed(b.Nodes, MaxNodes), wellFormed(b.Former, maxFormer),
		wellFormed(b.Retired, MaxNodes), b.Answered,
	}
}

// Write replaces a file by the book.
func (b *Book) Write(path string) error {
	text, err := json.MarshalIndent(b, "", "  ")
	if err != nil {
		return err
	}
	text = append(text, '\n')
	return atomicfile.Write(path, bytes.NewReader(text), atomicfile.Options{Mode: 0o600})
}
