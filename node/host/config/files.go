package config

import (
	"fmt"
	"path/filepath"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/textfile"
)

// Folder is where the relative paths of a configuration begin.
type Folder string

// Path resolves a path of the configuration.
func (f Folder) Path(name string) string {
	if name == "" || filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(string(f), name)
}

// ModelsBeside returns the default folder of models for a folder of the ledger.
func ModelsBeside(ledger string) string { return filepath.Join(ledger, "..", "models") }

// KeyringBeside returns the default folder of the keyring for a folder of the ledger.
func KeyringBeside(ledger string) string { return filepath.Join(ledger, "..", "keyring") }

// KeyringDir returns keyring.directory or its default, as a path of the configuration. If the
// ledger is in the node's folder itself, so is the keyring: the node may use nothing beside that.
func (f Folder) KeyringDir(n *Node) string {
	switch {
	case n.Keyring.Directory != "":
		return n.Keyring.Directory
	case f.isNamedBy(n.Ledger.Directory):
		return "keyring"
	}
	return KeyringBeside(n.Ledger.Directory)
}

// maxNamedFileSize bounds each file that the configuration names, in bytes.
const maxNamedFileSize = 64 << 20

// RemedyFile says what to do when a file cannot be read.
const RemedyFile = "name a file that this node can read"

// ReadText reads a file that the configuration names under the key what, as any editor may have
// saved it. An error ends with the remedy.
func (f Folder) ReadText(what, name, remedy string) ([]byte, error) {
	b, err := textfile.ReadBounded(f.Path(name), maxNamedFileSize)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", what, err, remedy)
	}
	b, err = textfile.Decode(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %s: %w: %s", what, name, err, remedy)
	}
	return b, nil
}

// ReadJSON reads an optional file that must hold one JSON value.
func (f Folder) ReadJSON(what, name string) (jsondoc.Opaque, error) {
	if name == "" {
		return nil, nil
	}
	b, err := f.ReadText(what, name, RemedyFile)
	if err != nil {
		return nil, err
	}
	if _, err := textfile.DecodeJSON(b); err != nil {
		return nil, fmt.Errorf("%s: %s is not valid JSON: %w", what, name, err)
	}
	return jsondoc.Canonical(b)
}
