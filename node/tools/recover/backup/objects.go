// objects.go lists the objects of a store, and copies them to this machine.

package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/sealed"
	"concordat/ledger/snapshot"
)

// listVersions returns the versions of all objects in the three folders, by name. A run stores a
// snapshot after its chunks, so chunks are listed last.
func listVersions(ctx context.Context, from Store) (map[string]string, error) {
	versions := map[string]string{}
	for _, folder := range []string{modelFolder, snapshotFolder, ledgerFolder} {
		list, err := from.List(ctx, folder)
		if err != nil {
			return nil, err
		}
		for _, o := range list {
			versions[folder+"/"+o.Name] = o.Version
		}
	}
	return versions, nil
}

// isStray reports whether an object has a name that no run gives in its folder.
func isStray(name string) bool {
	folder, base, _ := strings.Cut(name, "/")
	switch folder {
	case ledgerFolder:
		n, ok := parseCommittedName(base)
		return !ok || n.String() != base
	case snapshotFolder:
		n, ok := snapshot.ParseName(base)
		return !ok || !n.Committed || n.String() != base
	}
	_, ok := sealed.ParseName(base)
	return !ok || folder != modelFolder
}

// namesIn returns the names that the objects of a folder have in a backup.
func namesIn(folder string, list []Object) iter.Seq[string] {
	names := make([]string, len(list))
	for i, o := range list {
		names[i] = folder + "/" + o.Name
	}
	return slices.Values(names)
}

// listChunks returns the chunks of a backup in order. It includes those that an interrupted run
// stored.
func listChunks(ctx context.Context, from Store) ([]chunk.Name, error) {
	list, err := from.List(ctx, ledgerFolder)
	return parseChunkNames(namesIn(ledgerFolder, list)), err
}

// parseChunkNames returns the chunks among some objects, oldest first.
func parseChunkNames(names iter.Seq[string]) (list []chunk.Name) {
	for name := range names {
		if n, ok := chunk.ParseName(path.Base(name)); ok && !isStray(name) {
			list = append(list, n)
		}
	}
	slices.SortFunc(list, func(a, b chunk.Name) int {
		return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(a.Last, b.Last))
	})
	return list
}

// parseSnapshotNames returns the snapshots among some objects, newest first, and each once.
func parseSnapshotNames(names iter.Seq[string]) (list []snapshot.Name) {
	for name := range names {
		if n, ok := snapshot.ParseName(path.Base(name)); ok && !isStray(name) {
			list = append(list, n)
		}
	}
	slices.SortFunc(list, func(a, b snapshot.Name) int {
		return cmp.Or(cmp.Compare(b.Seqno, a.Seqno), cmp.Compare(b.Evidence, a.Evidence))
	})
	return slices.Compact(list)
}

// stagingPath returns a path for an object in a new folder, and a function that removes both.
func stagingPath(staging, name string) (file string, remove func(), err error) {
	dir, err := os.MkdirTemp(staging, "file-")
	if err != nil {
		return "", nil, fmt.Errorf("a folder for temporary files: %w", err)
	}
	return filepath.Join(dir, path.Base(name)), func() { _ = os.RemoveAll(dir) }, nil
}

// fileSize returns the size of a file that was just read.
func fileSize(file string) int64 {
	info, err := os.Stat(file)
	if err != nil {
		return 0
	}
	return info.Size()
}

// copyObject copies an object to a new file, in the place of any that has its path.
func copyObject(ctx context.Context, from Store, name, file string) error {
	if err := os.RemoveAll(file); err != nil {
		return err
	}
	_, err := fetchToFile(ctx, storeFetcher{from, ""}, Object{Name: name}, file)
	return err
}

// readError is a failure of the store to give out an object, as opposed to one of this machine.
type readError struct{ error }

func (e readError) Unwrap() error { return e.error }

// objectReader marks the errors of an object's reader.
type objectReader struct{ in io.Reader }

// Read implements io.Reader.
func (r objectReader) Read(b []byte) (int, error) {
	n, err := r.in.Read(b)
	if err != nil && err != io.EOF {
		err = readError{err}
	}
	return n, err
}

// storeFetcher reads a folder of a store as a Source does.
type storeFetcher struct {
	Store
	folder string
}

// Fetch implements Source.
func (s storeFetcher) Fetch(ctx context.Context, o Object, to io.Writer) error {
	in, err := s.Open(ctx, path.Join(s.folder, o.Name))
	if err != nil {
		return readError{err}
	}
	_, err = io.Copy(to, objectReader{in})
	return errors.Join(err, in.Close())
}

// storedObject describes an object of a store.
func storedObject(name string, size int64, modified time.Time) Object {
	return Object{Name: name, Size: size, Version: fmt.Sprint(size, "@", modified.UnixNano())}
}

// IsEmpty reports whether a store certainly has no backup, not even the beginning of one.
func IsEmpty(ctx context.Context, s Store) bool {
	manifest, err := s.Open(ctx, manifestName)
	if err == nil {
		_ = manifest.Close() // nothing was read
	}
	if !errors.Is(err, ErrNotFound) {
		return false
	}
	chunks, err := s.List(ctx, ledgerFolder)
	return err == nil && len(chunks) == 0 && !hasFirstTail(ctx, s)
}

// hasFirstTail reports whether the tail begins the ledger, so that it is a whole backup.
func hasFirstTail(ctx context.Context, s Store) bool {
	in, err := s.Open(ctx, tailName)
	if err != nil {
		return false
	}
	defer in.Close()
	var raw bytes.Buffer
	if _, err := io.CopyN(&raw, in, ledger.HeaderSize); err != nil {
		return false
	}
	h, err := ledger.ParseHeader(raw.Bytes())
	if err == nil {
		_, err = io.CopyN(&raw, in, int64(h.Total())-ledger.HeaderSize)
	}
	var e ledger.Entry
	return err == nil && e.Parse(raw.Bytes()) == nil && e.Seqno == 1
}

// hashObject reads an object, and returns its SHA-256 in hex.
func hashObject(ctx context.Context, from Store, name string) (string, error) {
	in, err := from.Open(ctx, name)
	if err != nil {
		return "", err
	}
	defer in.Close()
	sum, _, err := hashReader(in)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return hex.EncodeToString(sum[:]), nil
}

// parseContentRange returns the size of the whole object, if the range begins where it should.
func parseContentRange(header string, first int64) (size int64, err error) {
	var from, to int64
	if _, err := fmt.Sscanf(header, "bytes %d-%d/%d", &from, &to, &size); err != nil || from != first {
		return 0, errors.New("the store sends another range")
	}
	return size, nil
}
