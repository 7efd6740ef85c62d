package disclosed

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/foreign"
	"concordat/ledger/base/textfile"
	"concordat/ledger/proof"
)

// Folder has the saved pages of one table, a file for each. They are all the state of a fetch.
type Folder struct {
	Dir string
	// ServiceCert is the PEM under which the pages must verify.
	ServiceCert []byte
}

// Walk verifies the pages in the order of their names, and passes each to visit. It does not check
// that the chain reaches the end of the ledger.
func (f Folder) Walk(visit func(*Page) error) (*Chain, error) {
	entries, err := foreign.ReadDir(f.Dir)
	if err != nil {
		return nil, err
	}
	chain := new(Chain)
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), "page-") || filepath.Ext(entry.Name()) != ".json" {
			continue
		}
		path := filepath.Join(f.Dir, entry.Name())
		file, err := textfile.ReadBounded(path, proof.MaxFile)
		if err != nil {
			return nil, err
		}
		page, err := VerifyPage(file, f.ServiceCert)
		if err == nil {
			err = chain.Add(page)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if err := visit(page); err != nil {
			return nil, err
		}
	}
	return chain, nil
}

// storePage writes the page with that number, for its owner's eyes only.
func (f Folder) storePage(number int, file []byte) error {
	return atomicfile.Write(filepath.Join(f.Dir, fmt.Sprintf("page-%08d.json", number)),
		bytes.NewReader(file), atomicfile.Options{DirSyncOptional: true})
}
