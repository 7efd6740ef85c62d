// reconcile.go keeps this node's files in step with the committed ledger, and sends them to other
// nodes.

package models

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/sealed"
)

const (
	// scrubInterval is how often a file is read whole, to find damage that leaves its date alone.
	scrubInterval = 24 * time.Hour
	// maxFetchBackoff bounds the delay between two attempts to get a file.
	maxFetchBackoff = time.Minute
	// lostFileTimeout is how long a node that finds a file nowhere still counts as fetching it.
	lostFileTimeout = 2 * time.Minute
	// copyBufferSize is the size of the pieces in which a file is read and sent.
	copyBufferSize = 256 << 10
)

// reconcileFiles removes the files that the ledger dropped, and fetches those that it names. It
// acts only on a committed state, because an election can take a removal back.
func (s *Store) reconcileFiles(ctx context.Context) error {
	l := s.cfg.Ledger()
	tx := l.Begin()
	want, err := requiredFiles(tx)
	if err == nil {
		s.leftoverScan.Do(func() { s.scanLeftoverFiles(tx, want) })
	}
	at := tx.SnapshotID()
	err = errors.Join(err, tx.Err())
	tx.Release()
	if err != nil {
		return err
	}
	obsolete, hasNew := s.files.diffWithLedger(want, at.Seqno)
	if (hasNew || len(obsolete) > 0) && l.WaitCommitted(ctx, at) != nil {
		return nil // the next round sees the state after the election
	}
	for _, n := range obsolete {
		s.cfg.Log.Info("removing the file of a model", "file", n.String())
		err = errors.Join(err, s.files.removeFile(n))
	}
	for n := range want {
		s.files.trackFile(n, at.Seqno)
	}
	for n, size := range want {
		s.ensureCopy(ctx, n, size)
	}
	s.dropDownloads(func(n sealed.Name) bool { return want[n] == 0 || s.files.hasVerifiedCopy(n) })
	return err
}

// scanLeftoverFiles lists the files that an earlier node left in the folder. It tracks those that
// the ledger dropped, so that they are removed. Those that the ledger never named stay, because
// they may be the only copies for another ledger, or for a longer one than was recovered.
func (s *Store) scanLeftoverFiles(tx *kv.Tx, want map[sealed.Name]int64) {
	var unknown []string
	for _, n := range s.files.untrackedFiles() {
		if droppedFilesTable.Has(tx, n.String()) {
			s.files.trackFile(n, 0)
		} else if _, named := want[n]; !named {
			unknown = append(unknown, n.String())
		}
	}
	if len(unknown) > 0 {
		s.cfg.Log.Info("models.directory has files that this service does not use: remove them, unless another ledger needs them", "files", unknown)
	}
}

// ensureCopy makes sure that this node has a good copy of a file.
func (s *Store) ensureCopy(ctx context.Context, n sealed.Name, size int64) {
	c, _ := s.files.copyState(n)
	now := s.cfg.Now()
	if s.files.hasVerifiedCopy(n) && now.Sub(c.verifiedAt).Abs() < scrubInterval ||
		c.lastError != nil && now.Before(c.retryAt) && c.retryAt.Sub(now) <= maxFetchBackoff {
		return
	}
	err := s.obtainCopy(ctx, n, size)
	if err == nil || ctx.Err() != nil {
		return
	}
	elsewhere, unreachable := s.probeCopies(ctx, s.cfg.Nodes.FileSources(), 1, n)
	if now = s.cfg.Now(); c.lastError == nil || c.onOtherNode != elsewhere {
		c.failingSince = now
		s.warnMissingCopy(n, elsewhere, err)
	}
	s.files.updateCopy(n, func(then *localCopy) {
		then.lastError, then.failingSince, then.onOtherNode, then.nodeUnreachable = err,
			c.failingSince, elsewhere, unreachable
		then.retryAt = now.Add(min(max(now.Sub(c.failingSince)/4, minRoundDelay), maxFetchBackoff))
	})
}

func (s *Store) warnMissingCopy(n sealed.Name, elsewhere bool, err error) {
	log := s.cfg.Log.With("file", n.String(), "err", err)
	if elsewhere {
		log.Warn("this node cannot copy the file of a model from the nodes that have it: see that models.directory can be written and has room")
		return
	}
	log.Warn("this node has no good copy of the file of a model: if no node has one, put it into models.directory from a backup, or upload the model again")
}

// obtainCopy takes the first good copy: from the node's own folder, another folder, or another
// node.
func (s *Store) obtainCopy(ctx context.Context, n sealed.Name, size int64) error {
	info, err := s.verifyLocalCopy(ctx, n)
	if err == nil {
		s.files.markVerified(n, info)
		return nil
	}
	s.files.invalidateCopy(n)
	errs := []error{err}
	var sources []func() error
	for _, dir := range s.cfg.ReadOnly {
		sources = append(sources, func() error {
			return s.storeCopy(n, size, func(to io.Writer) error {
				return streamFile(ctx, filepath.Join(dir, n.String()), 0, to)
			})
		})
	}
	for _, node := range s.cfg.Nodes.FileSources() {
		sources = append(sources, func() error { return s.fetchFromNode(ctx, node, n, size) })
	}
	for _, source := range sources {
		err := source()
		if err == nil {
			s.cfg.Log.Info("fetched the file of a model", "file", n.String(),
				"was_damaged", !errors.Is(errs[0], fs.ErrNotExist))
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// verifyLocalCopy reads the file in the node's own folder. It describes the file as it was before,
// so that a change meanwhile is noticed later.
func (s *Store) verifyLocalCopy(ctx context.Context, n sealed.Name) (fs.FileInfo, error) {
	info, err := os.Stat(s.files.filePath(n))
	if err != nil {
		return nil, err
	}
	return info, copyVerified(n, info.Size(), io.Discard,
		func(to io.Writer) error { return streamFile(ctx, s.files.filePath(n), 0, to) })
}

// storeCopy stores what a source writes, if it is that file.
func (s *Store) storeCopy(n sealed.Name, size int64, source func(io.Writer) error) error {
	d, err := s.files.createTemp(size)
	if err != nil {
		return err
	}
	defer d.discard()
	if err := copyVerified(n, size, d, source); err != nil {
		return err
	}
	return d.publish(n)
}

// copyVerified passes on what a source writes, up to a size. It fails unless that is the named
// file.
func copyVerified(n sealed.Name, size int64, to io.Writer, source func(io.Writer) error) error {
	h := sha256.New()
	err := source(writerFunc(func(p []byte) (int, error) {
		if size -= int64(len(p)); size < 0 {
			return 0, sealed.ErrDamaged
		}
		h.Write(p)
		return to.Write(p)
	}))
	if err == nil && ledger.Digest(h.Sum(nil)) != n.File {
		return sealed.ErrDamaged
	}
	return err
}

type writerFunc func([]byte) (int, error)

// Write implements io.Writer.
func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// streamFile writes a file from an offset on, piece by piece, until ctx ends.
func streamFile(ctx context.Context, path string, offset int64, to io.Writer) error {
	f, err := chunk.OS.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.CopyBuffer(writerFunc(func(p []byte) (int, error) {
		if ctx.Err() != nil {
			return 0, ctx.Err()
		}
		return to.Write(p)
	}), io.NewSectionReader(f, offset, sealed.FileSize(sealed.MaxSize)),
		make([]byte, copyBufferSize))
	return err
}

// HasFile reports whether this node has a good copy of a file.
func (s *Store) HasFile(name string) bool {
	n, ok := sealed.ParseName(name)
	return ok && s.files.hasVerifiedCopy(n)
}

func (s *Store) invalidateCopy(n sealed.Name) {
	s.files.invalidateCopy(n)
	s.wakeReconciler.notify()
}

// IsFetching reports whether this node lacks a file that it may still get from other nodes. That is
// so until all of them have answered that they do not have it.
func (s *Store) IsFetching() bool {
	want, err := s.currentFiles(keyRow.allFiles)
	if err != nil {
		return !errors.Is(err, errNoPrivateState) // without the private state it knows of none
	}
	for n := range want {
		c, _ := s.files.copyState(n)
		if c.info == nil && (!s.files.isLost(n) || c.nodeUnreachable ||
			s.cfg.Now().Sub(c.failingSince) < lostFileTimeout) {
			return true
		}
	}
	return false
}

// Files returns the files of the models that are ready, with their sizes. A backup leaves out the
// others, because they may be on one node only, or on none.
func (s *Store) Files() (map[sealed.Name]int64, error) {
	return s.currentFiles(func(row keyRow) []*modelFile {
		return keyRow{Ready: row.Ready}.allFiles()
	})
}

// currentFiles returns some of the files that the newest state names.
func (s *Store) currentFiles(selectFiles func(keyRow) []*modelFile) (map[sealed.Name]int64, error) {
	if !s.hasPrivateState.Load() {
		return nil, errNoPrivateState
	}
	tx := s.cfg.Ledger().Begin()
	defer tx.Release()
	return fileSizes(tx, selectFiles)
}

// Open opens a file as it lies on the disk, for a backup.
func (s *Store) Open(name string) (chunk.File, error) {
	if !s.HasFile(name) {
		return nil, fs.ErrNotExist
	}
	return chunk.OS.Open(filepath.Join(s.cfg.Dir, name))
}
