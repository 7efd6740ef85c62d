package memdir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"concordat/ledger/keyring"
	"concordat/node/tools/follow/jsonfile"
)

// DeclareKeyrings stores the files that the organisation retains where its follower does not look.
// The follower adds them to each report, until the next declaration.
func (m *Memory) DeclareKeyrings(files []keyring.Name) error {
	text, _ := json.Marshal(append([]keyring.Name{}, keyring.Listed(files)...)) // texts cannot fail
	return m.store(memoryKeyrings, append(text, '\n'))
}

// DeclaredKeyrings returns the files of the last declaration.
func (m *Memory) DeclaredKeyrings() ([]keyring.Name, error) {
	files, err := jsonfile.Read(filepath.Join(m.dir, memoryKeyrings),
		func(text []byte) (*[]keyring.Name, error) {
			files := new([]keyring.Name)
			return files, json.Unmarshal(text, files)
		})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return *files, nil
}
