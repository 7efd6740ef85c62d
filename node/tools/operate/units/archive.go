// Package units has the two ends of an organisation's exports for systemd: the archive that its
// folder writes for each role, and how a server installs that archive. The files in an archive are
// those of a pod's Secret, and package pods decides which of them replace the server's.
//
// Goroutines: Export.Write has one that fills the file.
package units

import (
	"archive/zip"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
	"concordat/ledger/chunk"
	"concordat/node/tools/govern/founding"
)

// Role is a program of an organisation that has a unit, a user and a folder of its own.
type Role string

// The roles.
const (
	Node     Role = "node"
	Follower Role = "follower"
	Backup   Role = "backup"
)

// Names in an archive. Those below the two folders are relative to the role's working folder.
const (
	manifestName = "export.json"
	// filesPrefix has keys, certificates and settings, which each installation brings up to date.
	filesPrefix = "files/"
	// dataPrefix has the ledger that the role had on the workstation. A server takes it only once.
	dataPrefix = "data/"

	manifestFormat = "concordat-export-1"
	// maxFilesBytes bounds all files below filesPrefix together, which are read into memory.
	maxFilesBytes = 16 << 20
)

// Manifest says what an archive is.
type Manifest struct {
	Format       string `json:"format"`
	Role         Role   `json:"role"`
	Organisation string `json:"organisation"`
	// Made lets a server refuse an older export than it has.
	Made time.Time `json:"made"`
	// Recovery is set if the data has the instruction to recover. It tells one run of
	// `recover start` from another.
	Recovery string `json:"recovery,omitempty"`
}

// Export is the content of one archive.
type Export struct {
	Manifest
	Files founding.Files
	// Data has the path of each file of this machine, by its name in the role's working folder.
	Data map[string]string
}

// HasLedger reports whether the export takes a ledger to its server.
func (e *Export) HasLedger() bool {
	for name := range e.Data {
		if _, ok := chunk.ParseName(path.Base(name)); ok {
			return true
		}
	}
	return false
}

// Write replaces a file by the archive. Only the user can read it.
func (e *Export) Write(file string) error {
	archive, to := io.Pipe()
	defer archive.Close()
	go func() { to.CloseWithError(e.encode(to)) }()
	return atomicfile.Write(file, archive, atomicfile.Options{Mode: 0o600, DirSyncOptional: true})
}

func (e *Export) encode(to io.Writer) error {
	w := zip.NewWriter(to)
	add := func(name string, content io.Reader) error {
		// Most of a ledger is encrypted, and would not shrink.
		entry, err := w.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Store})
		if err == nil {
			_, err = io.Copy(entry, content)
		}
		return err
	}
	e.Format = manifestFormat
	manifest, _ := json.Marshal(e.Manifest) // texts and a time cannot fail
	err := add(manifestName, bytes.NewReader(manifest))
	for _, name := range slices.Sorted(maps.Keys(e.Files)) {
		err = cmp.Or(err, add(filesPrefix+name, bytes.NewReader(e.Files[name])))
	}
	for _, name := range slices.Sorted(maps.Keys(e.Data)) {
		content, errOpen := os.Open(e.Data[name])
		if errOpen != nil {
			return errOpen
		}
		if err = cmp.Or(err, add(dataPrefix+name, content), content.Close()); err != nil {
			return err
		}
	}
	return cmp.Or(err, w.Close())
}

// Archive is an export that is being installed.
type Archive struct {
	Manifest
	files founding.Files
	data  map[string]*zip.File
}

// ReadArchive reads all of an archive but its data, for which the reader must stay open.
func ReadArchive(from io.ReaderAt, size int64) (*Archive, error) {
	r, err := zip.NewReader(from, size)
	if err != nil {
		return nil, err
	}
	a := &Archive{files: founding.Files{}, data: map[string]*zip.File{}}
	var manifest []byte
	left := maxFilesBytes
	for _, entry := range r.File {
		if !fs.ValidPath(entry.Name) || !filepath.IsLocal(entry.Name) {
			return nil, fmt.Errorf("%.80q is no file below the folder", entry.Name)
		}
		if name, ok := strings.CutPrefix(entry.Name, dataPrefix); ok {
			a.data[name] = entry
			continue
		}
		content, err := readEntry(entry, left)
		if err != nil {
			return nil, err
		}
		left -= len(content)
		if name, ok := strings.CutPrefix(entry.Name, filesPrefix); ok {
			a.files[name] = content
		} else if entry.Name == manifestName {
			manifest = content
		}
	}
	if json.Unmarshal(manifest, &a.Manifest) != nil || a.Format != manifestFormat ||
		!slices.Contains([]Role{Node, Follower, Backup}, a.Role) {
		return nil, errors.New("it is no export that this version knows")
	}
	return a, founding.ValidateName(a.Organisation)
}

func readEntry(entry *zip.File, limit int) ([]byte, error) {
	content, err := entry.Open()
	if err != nil {
		return nil, err
	}
	defer content.Close()
	return textfile.ReadAllBounded(content, "its files", limit)
}
