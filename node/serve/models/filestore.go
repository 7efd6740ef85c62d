// filestore.go has the folder of sealed files, and what this node knows about each of them.

package models

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/chunk"
	"concordat/ledger/sealed"
	"concordat/node/host/outputs"
)

// fileStore is the folder of sealed files.
type fileStore struct {
	cfg *Config

	mu      sync.Mutex
	copies  map[sealed.Name]*localCopy // the files that the ledger names, or will soon
	changed chan struct{}              // closed and replaced at each updateCopy
}

// localCopy is this node's copy of a file. The fileStore's lock guards it. Its states:
//
//   - pending (neither info nor lastError), after trackFile;
//   - verified (info), after markVerified, which also clears the error;
//   - failed (lastError), after ensureCopy got no good copy; it tries again from retryAt on.
//
// invalidateCopy takes a verified copy back to pending. Invariant: info is set only for a file that
// had the digest in its name.
type localCopy struct {
	// info describes the file as it was when its digest was checked; nil if there is no good copy.
	info       fs.FileInfo
	verifiedAt time.Time
	// lastError is why the last attempt to get the file failed. Attempts have failed since
	// failingSince.
	lastError             error
	failingSince, retryAt time.Time
	// onOtherNode is true if another node had the file after that attempt, which then failed for a
	// reason such as a full disk.
	onOtherNode bool
	// nodeUnreachable is true if a node did not respond then, and may have the file.
	nodeUnreachable bool
	// namedFrom is the seqno from which the ledger names the file. Only a later state can drop it.
	namedFrom ledger.Seqno
}

// notOnLedger is the namedFrom of an upload that is not on the ledger yet.
const notOnLedger = ledger.Seqno(math.MaxUint64)

// tempFilePattern is the pattern of the names of files that are still written.
const tempFilePattern = "*.sealed.unfinished"

var errDiskFull = errors.New("the disk of models.directory has no room for the file: make room")

func (s *fileStore) init(cfg *Config) {
	s.cfg, s.copies, s.changed = cfg, map[sealed.Name]*localCopy{}, make(chan struct{})
}

func (s *fileStore) filePath(n sealed.Name) string { return filepath.Join(s.cfg.Dir, n.String()) }

// copyState returns what is known about a file, and a channel that is closed when that may have
// changed.
func (s *fileStore) copyState(n sealed.Name) (c localCopy, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.copies[n]; known != nil {
		c = *known
	}
	return c, s.changed
}

// updateCopy changes what is known about a file that is tracked.
func (s *fileStore) updateCopy(n sealed.Name, change func(*localCopy)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.copies[n]; c != nil {
		change(c)
		close(s.changed)
		s.changed = make(chan struct{})
	}
}

// trackFile adds a pending copy of a file, unless it is tracked.
func (s *fileStore) trackFile(n sealed.Name, from ledger.Seqno) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.copies[n] == nil {
		s.copies[n] = &localCopy{namedFrom: from}
	}
}

// markVerified notes that the file was checked, as it is described.
func (s *fileStore) markVerified(n sealed.Name, info fs.FileInfo) {
	s.updateCopy(n, func(c *localCopy) {
		*c = localCopy{info: info, verifiedAt: s.cfg.Now(), namedFrom: c.namedFrom}
	})
}

// invalidateCopy has a file checked again before it is used.
func (s *fileStore) invalidateCopy(n sealed.Name) {
	s.updateCopy(n, func(c *localCopy) { c.info = nil })
}

// hasVerifiedCopy reports whether the file was checked and has not changed since.
func (s *fileStore) hasVerifiedCopy(n sealed.Name) bool {
	c, _ := s.copyState(n)
	if c.info == nil {
		return false
	}
	now, err := os.Stat(s.filePath(n))
	return err == nil && now.Size() == c.info.Size() && now.ModTime().Equal(c.info.ModTime())
}

// isLost reports whether the last attempt to get a file found it nowhere.
func (s *fileStore) isLost(n sealed.Name) bool {
	c, _ := s.copyState(n)
	return c.lastError != nil && !c.onOtherNode
}

// awaitCopy waits while a file is on its way. It returns why this node has no good copy.
func (s *fileStore) awaitCopy(ctx context.Context, n sealed.Name) error {
	for {
		c, changed := s.copyState(n)
		if c.info != nil || c.lastError != nil {
			return c.lastError
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return errFetching
		}
	}
}

var errFetching = errors.New("it is still being fetched")

// diffWithLedger returns the files that a state at a seqno dropped, and whether it names new ones.
func (s *fileStore) diffWithLedger(want map[sealed.Name]int64,
	at ledger.Seqno) (obsolete []sealed.Name, hasNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n, c := range s.copies {
		if _, named := want[n]; !named && c.namedFrom <= at {
			obsolete = append(obsolete, n)
		}
	}
	for n := range want {
		hasNew = hasNew || s.copies[n] == nil
	}
	return obsolete, hasNew
}

// removeFile deletes a file, and forgets it.
func (s *fileStore) removeFile(n sealed.Name) error {
	s.mu.Lock()
	delete(s.copies, n)
	s.mu.Unlock()
	if err := os.Remove(s.filePath(n)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// untrackedFiles returns the sealed files in the folder that are not tracked.
func (s *fileStore) untrackedFiles() (list []sealed.Name) {
	names, _ := chunk.OS.List(s.cfg.Dir) // there is no folder before the first model
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range names {
		if n, ok := sealed.ParseName(name); ok && s.copies[n] == nil {
			list = append(list, n)
		}
	}
	return list
}

// removeTempFiles removes what an earlier process did not finish.
func (s *fileStore) removeTempFiles() {
	names, _ := chunk.OS.List(s.cfg.Dir) // there is no folder before the first model
	for _, name := range names {
		if is, _ := filepath.Match(tempFilePattern, name); is {
			_ = os.Remove(filepath.Join(s.cfg.Dir, name)) // else it only takes disk space
		}
	}
}

// tempFile is a file that is being written. It has its name only when it is whole and durable.
type tempFile struct {
	files *fileStore
	file  *os.File
}

// createTemp makes an empty temporary file, if the disk has free space for that size.
func (s *fileStore) createTemp(size int64) (*tempFile, error) {
	if err := chunk.OS.MkdirAll(s.cfg.Dir); err != nil {
		return nil, fmt.Errorf("models.directory: %w", err)
	}
	if !s.cfg.HasFreeSpace(s.cfg.Dir, size) {
		return nil, errDiskFull
	}
	f, err := outputs.CreateReadable(s.cfg.Dir, tempFilePattern) // as ledger files are, for backups
	if err != nil {
		return nil, fmt.Errorf("models.directory: %w", err)
	}
	return &tempFile{s, f}, nil
}

// Write implements io.Writer. It stops at the reserve of the disk, which the ledger needs.
func (d *tempFile) Write(p []byte) (int, error) {
	if !d.files.cfg.HasFreeSpace(d.files.cfg.Dir, int64(len(p))) {
		return 0, errDiskFull
	}
	n, err := d.file.Write(p)
	if chunk.IsDiskFull(err) {
		err = errDiskFull
	}
	return n, err
}

// publish makes the file durable under its name, and marks it as verified.
func (d *tempFile) publish(n sealed.Name) error {
	s := d.files
	if err := atomicfile.SyncAndRename(d.file, s.filePath(n)); err != nil {
		return err
	}
	info, err := os.Stat(s.filePath(n))
	// The folder may be new itself, so its own name is made durable too, if this node may.
	_ = atomicfile.SyncDir(filepath.Dir(s.cfg.Dir))
	if err = errors.Join(err, atomicfile.SyncDir(s.cfg.Dir)); err == nil {
		s.markVerified(n, info)
	}
	return err
}

// discard removes the temporary file. It does nothing after publish.
func (d *tempFile) discard() {
	_ = d.file.Close()
	_ = os.Remove(d.file.Name())
}
