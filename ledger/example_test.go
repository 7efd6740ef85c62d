package ledger_test

import (
	"archive/zip"
	"encoding/binary"
	"fmt"
	"io/fs"
	"log"

	"concordat/ledger"
)

// This example lists what the transactions in a chunk file wrote to one public table. Parsing
// proves nothing: package audit verifies the files.
func Example() {
	archive, err := zip.OpenReader("../tests/vectors/format1/testdata/p256.zip")
	if err != nil {
		log.Fatal(err)
	}
	defer archive.Close()
	chunk, err := fs.ReadFile(archive, "backup/ledger/ledger_21-34.committed")
	if err != nil {
		log.Fatal(err)
	}

	// A committed chunk begins with the offset at which its entries end.
	entries := chunk[8:binary.LittleEndian.Uint64(chunk)]
	for len(entries) > 0 {
		var raw []byte
		if raw, entries, err = ledger.Cut(entries); err != nil {
			log.Fatal(err)
		}
		entry, err := ledger.ParseEntry(raw)
		if err != nil {
			log.Fatal(err)
		}
		records, _ := entry.Public.Writes.Map("public:records")
		for _, w := range records.Writes {
			fmt.Printf("%v: %q = %q\n", entry.ID(), w.Key, w.Value)
		}
	}
	// Output:
	// 2.25: "k1" = "value 1, x"
}
