// keep.go keeps this node's files in step with the committed ledger, and lends them to other nodes.

package models

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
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
	// checkEvery is how often a file is read whole, to find damage that leaves its date alone.
	checkEvery = 24 * time.Hour
	// longestRetry bounds the pause between two attempts to get a file.
	longestRetry = time.Minute
	// patience is how long a node that gets a file from nowhere still counts as fetching it.
	patience = 2 * time.Minute
	// silence ends a transfer from another node.
	silence = 20 * time.Second
	// piece is the size of the pieces in which a file is read.
	piece = 1 << 20
)

// keep removes the files that the ledger dropped, and gets those that it names. It acts only on a
// committed state, because an election can take a removal back.
func (s *Store) keep(ctx context.Context) error {
	l := s.cfg.Ledger()
	tx := l.Begin()
	want, err := wanted(tx)
	if err == nil {
		s.surveyed.Do(func() { s.survey(tx, want) })
	}
	at := tx.SnapshotID()
	err = errors.Join(err, tx.Err())
	tx.Release()
	if err != nil {
		return err
	}
	gone, more := s.shelf.compare(want, at.Seqno)
	if (more || len(gone) > 0) && l.WaitCommitted(ctx, at) != nil {
		return nil // the next round sees the state after the election
	}
	for _, n := range gone {
		s.cfg.Log.Info("removing the file of a model", "file", n.String())
		err = errors.Join(err, s.shelf.remove(n))
	}
	for n := range want {
		s.shelf.expect(n, at.Seqno)
	}
	for n, size := range want {
		s.tend(ctx, n, size)
	}
	return err
}

// survey looks at the files that an earlier node left in the folder. It puts those that the ledger
// dropped on the shelf, so that they are removed. Those that the ledger never named stay, because
// they may be the only copies for another ledger, or for a longer one than was recovered.
func (s *Store) survey(tx *kv.Tx, want map[sealed.Name]int64) {
	var unknown []string
	for _, n := range s.shelf.strays() {
		if dropped.Has(tx, n.String()) {
			s.shelf.expect(n, 0)
		} else if _, named := want[n]; !named {
			unknown = append(unknown, n.String())
		}
	}
	if len(unknown) > 0 {
		s.cfg.Log.Info("models.directory has files that this service does not use: remove them, unless another ledger needs them", "files", unknown)
	}
}

// tend makes sure that this node has a good copy of a file.
func (s *Store) tend(ctx context.Context, n sealed.Name, size int64) {
	c, _ := s.shelf.get(n)
	now := s.cfg.Now()
	if s.shelf.holds(n) && now.Sub(c.checked).Abs() < checkEvery ||
		c.failed != nil && now.Before(c.retry) && c.retry.Sub(now) <= longestRetry {
		return
	}
	err := s.obtain(ctx, n, size)
	if err == nil || ctx.Err() != nil {
		return
	}
	elsewhere, silent := s.heldBy(ctx, s.cfg.Nodes.Lenders(), 1, n)
	if now = s.cfg.Now(); c.failed == nil || c.elsewhere != elsewhere {
		c.since = now
		s.warnOfLack(n, elsewhere, err)
	}
	s.shelf.update(n, func(then *copyOf) {
		then.failed, then.since, then.elsewhere, then.silent = err, c.since, elsewhere, silent
		then.retry = now.Add(min(max(now.Sub(c.since)/4, shortPause), longestRetry))
	})
}

func (s *Store) warnOfLack(n sealed.Name, elsewhere bool, err error) {
	log := s.cfg.Log.With("file", n.String(), "err", err)
	if elsewhere {
		log.Warn("this node cannot copy the file of a model from the nodes that have it: see that models.directory can be written and has room")
		return
	}
	log.Warn("this node has no good copy of the file of a model: if no node has one, put it into models.directory from a backup, or upload the model again")
}

// obtain takes the first good copy: from the node's own folder, another folder, or another node.
func (s *Store) obtain(ctx context.Context, n sealed.Name, size int64) error {
	info, err := s.check(ctx, n)
	if err == nil {
		s.shelf.hold(n, info)
		return nil
	}
	s.shelf.doubt(n)
	faults := []error{err}
	var sources []func(io.Writer) error
	for _, dir := range s.cfg.ReadOnly {
		sources = append(sources,
			func(to io.Writer) error { return send(ctx, filepath.Join(dir, n.String()), to) })
	}
	for _, node := range s.cfg.Nodes.Lenders() {
		sources = append(sources, func(to io.Writer) error { return s.fetch(ctx, node, n, to) })
	}
	for _, source := range sources {
		err := s.copy(n, size, source)
		if err == nil {
			s.cfg.Log.Info("fetched the file of a model", "file", n.String(),
				"was_damaged", !errors.Is(faults[0], fs.ErrNotExist))
			return nil
		}
		faults = append(faults, err)
	}
	return errors.Join(faults...)
}

// check reads the file in the node's own folder. It describes the file as it was before, so that a
// change meanwhile is noticed later.
func (s *Store) check(ctx context.Context, n sealed.Name) (fs.FileInfo, error) {
	info, err := os.Stat(s.shelf.path(n))
	if err != nil {
		return nil, err
	}
	return info, checked(n, info.Size(), io.Discard,
		func(to io.Writer) error { return send(ctx, s.shelf.path(n), to) })
}

// copy puts what a source writes on the shelf, if it is that file.
func (s *Store) copy(n sealed.Name, size int64, source func(io.Writer) error) error {
	d, err := s.shelf.begin(size)
	if err != nil {
		return err
	}
	defer d.discard()
	if err := checked(n, size, d, source); err != nil {
		return err
	}
	return d.publish(n)
}

// checked passes on what a source writes, up to a size. It fails unless that is the named file.
func checked(n sealed.Name, size int64, to io.Writer, source func(io.Writer) error) error {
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

// send writes a file piece by piece, until ctx ends.
func send(ctx context.Context, path string, to io.Writer) error {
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
	}), io.NewSectionReader(f, 0, sealed.FileSize(sealed.MaxSize)), make([]byte, piece))
	return err
}

// fetch asks another node for a file, and gives up when that node falls silent.
func (s *Store) fetch(ctx context.Context, node string, n sealed.Name, to io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silent := time.AfterFunc(silence, cancel)
	defer silent.Stop()
	err := s.cfg.Nodes.FetchModel(ctx, node, n.String(), writerFunc(func(p []byte) (int, error) {
		silent.Stop()
		defer silent.Reset(silence)
		return to.Write(p)
	}))
	if err != nil {
		return fmt.Errorf("node %.8s: %w", node, err)
	}
	return nil
}

// Holds reports whether this node has a good copy of a file.
func (s *Store) Holds(name string) bool {
	n, ok := sealed.ParseName(name)
	return ok && s.shelf.holds(n)
}

var errNoCopy = errors.New("it has no good copy of that file")

// Lend writes a file for another node. It has the file checked again if it turns out damaged.
func (s *Store) Lend(ctx context.Context, name string, to io.Writer) error {
	n, _ := sealed.ParseName(name)
	c, _ := s.shelf.get(n)
	if c.held == nil || !s.Holds(name) {
		return errNoCopy
	}
	err := checked(n, c.held.Size(), to,
		func(to io.Writer) error { return send(ctx, s.shelf.path(n), to) })
	if errors.Is(err, sealed.ErrDamaged) {
		s.doubt(n)
	}
	if err != nil {
		return errNoCopy
	}
	return nil
}

func (s *Store) doubt(n sealed.Name) {
	s.shelf.doubt(n)
	s.keeping.ring()
}

// Fetching reports whether this node lacks a file that it may still get from other nodes. That is
// so until all of them have answered that they do not have it.
func (s *Store) Fetching() bool {
	want, err := s.named(stored.files)
	if err != nil {
		return !errors.Is(err, errSealed) // without the private state it knows of none
	}
	for n := range want {
		c, _ := s.shelf.get(n)
		if c.held == nil && (!s.shelf.lost(n) || c.silent || s.cfg.Now().Sub(c.since) < patience) {
			return true
		}
	}
	return false
}

// Files returns the files of the models that are ready, with their sizes. A backup leaves out the
// others, because they may be on one node only, or on none.
func (s *Store) Files() (map[sealed.Name]int64, error) {
	return s.named(func(row stored) []*file { return stored{Ready: row.Ready}.files() })
}

// named returns some of the files that the newest state names.
func (s *Store) named(some func(stored) []*file) (map[sealed.Name]int64, error) {
	if !s.whole.Load() {
		return nil, errSealed
	}
	tx := s.cfg.Ledger().Begin()
	defer tx.Release()
	return sizes(tx, some)
}

// Open opens a file as it lies on the disk, for a backup.
func (s *Store) Open(name string) (chunk.File, error) {
	if !s.Holds(name) {
		return nil, fs.ErrNotExist
	}
	return chunk.OS.Open(filepath.Join(s.cfg.Dir, name))
}
