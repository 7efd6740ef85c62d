// keyringsource.go reads the files of the keyring from a node, or from folders.

package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"

	"concordat/ledger/base/textfile"
	"concordat/ledger/keyring"
	"concordat/node/client"
)

// KeyringSource provides files of the keyring. It is not trusted.
type KeyringSource interface {
	// KeyringFiles returns the sizes of its files.
	KeyringFiles(ctx context.Context) (map[keyring.Name]int64, error)
	// FetchKeyring returns a listed file, or ErrNotFound if that has been replaced.
	FetchKeyring(ctx context.Context, name keyring.Name, size int64) ([]byte, error)
}

// KeyringFiles implements KeyringSource. A node of CCF has none.
func (r *Remote) KeyringFiles(ctx context.Context) (map[keyring.Name]int64, error) {
	const path = "/node/keyring_files"
	var listing struct{ Files map[keyring.Name]int64 }
	a, err := r.Client.Do(ctx, http.MethodGet, path, nil, nil)
	if err != nil || isNotServed(a) {
		return nil, err
	}
	if err = a.Err(); err == nil {
		err = json.Unmarshal(a.Body, &listing)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return listing.Files, nil
}

// FetchKeyring implements KeyringSource.
func (r *Remote) FetchKeyring(ctx context.Context, name keyring.Name, size int64) ([]byte, error) {
	content, err := r.Client.KeyringFile(ctx, name, size)
	if client.NotThere(err) {
		err = fmt.Errorf("the node has replaced the file: %w", ErrNotFound)
	}
	return content, err
}

// KeyringDirs is a KeyringSource in folders of this machine. They need not exist.
type KeyringDirs []string

// KeyringFiles implements KeyringSource.
func (dirs KeyringDirs) KeyringFiles(ctx context.Context) (map[keyring.Name]int64, error) {
	sizes := map[keyring.Name]int64{}
	return sizes, dirs.eachKeyring(ctx, func(name keyring.Name, o Object) {
		if name.String() == o.Name {
			sizes[name] = o.Size
		}
	})
}

// RetainedKeyrings names all files that may have keys, also damaged and temporary ones.
func (dirs KeyringDirs) RetainedKeyrings(ctx context.Context) (names []keyring.Name, err error) {
	err = dirs.eachKeyring(ctx, func(name keyring.Name, _ Object) { names = append(names, name) })
	return names, err
}

func (dirs KeyringDirs) eachKeyring(ctx context.Context, visit func(keyring.Name, Object)) error {
	for _, dir := range dirs {
		list, err := Dir(dir).List(ctx, "")
		if err != nil {
			return fmt.Errorf("a directory of the keyring: %w", err)
		}
		for _, o := range list {
			text := o.Name
			if text == keyring.LegacyTempName {
				text = readHeader(filepath.Join(dir, text))
			}
			if name, ok := findKeyringName(text); ok {
				visit(name, o)
			}
		}
	}
	return nil
}

// readHeader returns "" for a file that a running node has just renamed.
func readHeader(file string) string {
	in, err := os.Open(file)
	if err != nil {
		return ""
	}
	defer in.Close()
	var header [keyring.HeaderSize]byte
	n, _ := io.ReadFull(in, header[:]) // the file may be shorter
	return string(header[:n])
}

// FetchKeyring implements KeyringSource.
func (dirs KeyringDirs) FetchKeyring(_ context.Context, name keyring.Name, _ int64) ([]byte,
	error) {
	for _, dir := range dirs {
		content, err := textfile.ReadBounded(filepath.Join(dir, name.String()), keyring.MaxFileSize)
		if !errors.Is(err, os.ErrNotExist) {
			return content, err
		}
	}
	return nil, ErrNotFound
}
