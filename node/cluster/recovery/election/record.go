package election

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"concordat/ledger/base/atomicfile"
)

// RecordName is the file with this node's record. It is in the ledger directory, because it is
// about that copy of the ledger.
const RecordName = "self-healing-vote.json"

// maxRecord is the most bytes that are read of the file.
const maxRecord = 4 << 10

// Record is what a node must not forget during the recovery of a service.
type Record struct {
	Service string `json:"service"`
	Choice  string `json:"vote,omitempty"`
	Veto    Veto   `json:"veto,omitzero"`
}

// ReadRecord returns what a node with this ledger directory wrote earlier in the recovery of the
// same service. Without that, it has neither a vote nor a veto.
func ReadRecord(dir, service string) (Record, error) {
	path := filepath.Join(dir, RecordName)
	switch r, err := readRecord(path); {
	case errors.Is(err, os.ErrNotExist):
	case err != nil:
		return Record{}, fmt.Errorf("%s does not tell which node has the vote of this one (%w): let members open the service, or remove the file if no node went on with it", path, err)
	case r.Service == service:
		return r, nil
	}
	return Record{Service: service}, nil
}

func readRecord(path string) (r Record, err error) {
	f, err := os.Open(path)
	if err != nil {
		return r, err
	}
	defer func() { _ = f.Close() }() // only read
	b, err := io.ReadAll(io.LimitReader(f, maxRecord))
	if err == nil {
		err = json.Unmarshal(b, &r)
	}
	if err == nil && (r.Service == "" || !isAddressOrEmpty(r.Choice) || !r.Veto.isValid()) {
		err = errors.New("it names no service, or no node")
	}
	return r, err
}

// Write puts the record on the disk. It replaces any other one.
func (r Record) Write(dir string) error {
	b, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, RecordName), bytes.NewReader(b),
		atomicfile.Options{})
}
