// shelf.go has the folder of sealed files, and what this node knows about each of them.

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
	"concordat/ledger/chunk"
	"concordat/ledger/sealed"
	"concordat/node/outputs"
)

// shelf is the folder of sealed files.
type shelf struct {
	cfg *Config

	mu     sync.Mutex
	copies map[sealed.Name]*copyOf // the files that the ledger names, or will soon
	news   chan struct{}           // closed and replaced when a copy is held, or fails
}

// copyOf is this node's copy of a file. It is held, or has failed, or is on its way.
type copyOf struct {
	// held describes the file as it was when its digest was checked; nil if there is no good copy.
	held    fs.FileInfo
	checked time.Time
	// failed is why the last attempt to get the file failed. The attempts fail since that time.
	failed       error
	since, retry time.Time
	// elsewhere is true if another node had the file after that attempt, which then failed for a
	// reason such as a full disk.
	elsewhere bool
	// silent is true if a node did not answer then, and may have the file.
	silent bool
	// from is the seqno from which the ledger names the file. Only a later state can drop it.
	from ledger.Seqno
}

// unnamed is the from of an upload that is not on the ledger yet.
const unnamed = ledger.Seqno(math.MaxUint64)

// unfinished is the pattern of the names of files that are still written.
const unfinished = "*.sealed.unfinished"

var errNoRoom = errors.New("the disk of models.directory has no room for the file: make room")

func (s *shelf) init(cfg *Config) {
	s.cfg, s.copies, s.news = cfg, map[sealed.Name]*copyOf{}, make(chan struct{})
}

func (s *shelf) path(n sealed.Name) string { return filepath.Join(s.cfg.Dir, n.String()) }

// get returns what is known about a file, and a channel that is closed when that may have changed.
func (s *shelf) get(n sealed.Name) (c copyOf, news <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.copies[n]; known != nil {
		c = *known
	}
	return c, s.news
}

// update changes what is known about a file that the shelf has.
func (s *shelf) update(n sealed.Name, change func(*copyOf)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.copies[n]; c != nil {
		change(c)
		close(s.news)
		s.news = make(chan struct{})
	}
}

// expect adds a file to the shelf, unless it is there.
func (s *shelf) expect(n sealed.Name, from ledger.Seqno) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.copies[n] == nil {
		s.copies[n] = &copyOf{from: from}
	}
}

// hold notes that the file was checked, as it is described.
func (s *shelf) hold(n sealed.Name, info fs.FileInfo) {
	s.update(n, func(c *copyOf) { *c = copyOf{held: info, checked: s.cfg.Now(), from: c.from} })
}

// doubt has a file checked again before it is used.
func (s *shelf) doubt(n sealed.Name) { s.update(n, func(c *copyOf) { c.held = nil }) }

// holds reports whether the file was checked and has not changed since.
func (s *shelf) holds(n sealed.Name) bool {
	c, _ := s.get(n)
	if c.held == nil {
		return false
	}
	now, err := os.Stat(s.path(n))
	return err == nil && now.Size() == c.held.Size() && now.ModTime().Equal(c.held.ModTime())
}

// lost reports whether the last attempt to get a file found it nowhere.
func (s *shelf) lost(n sealed.Name) bool {
	c, _ := s.get(n)
	return c.failed != nil && !c.elsewhere
}

// await waits while a file is on its way. It returns why this node has no good copy.
func (s *shelf) await(ctx context.Context, n sealed.Name) error {
	for {
		c, news := s.get(n)
		if c.held != nil || c.failed != nil {
			return c.failed
		}
		select {
		case <-news:
		case <-ctx.Done():
			return errFetching
		}
	}
}

var errFetching = errors.New("it is still being fetched")

// compare returns the files that a state at a seqno dropped, and whether it names new ones.
func (s *shelf) compare(want map[sealed.Name]int64,
	at ledger.Seqno) (gone []sealed.Name, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n, c := range s.copies {
		if _, named := want[n]; !named && c.from <= at {
			gone = append(gone, n)
		}
	}
	for n := range want {
		more = more || s.copies[n] == nil
	}
	return gone, more
}

// remove deletes a file, and forgets it.
func (s *shelf) remove(n sealed.Name) error {
	s.mu.Lock()
	delete(s.copies, n)
	s.mu.Unlock()
	if err := os.Remove(s.path(n)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// strays returns the sealed files in the folder that the shelf does not know.
func (s *shelf) strays() (list []sealed.Name) {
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

// removeUnfinished removes what an earlier process did not finish.
func (s *shelf) removeUnfinished() {
	names, _ := chunk.OS.List(s.cfg.Dir) // there is no folder before the first model
	for _, name := range names {
		if is, _ := filepath.Match(unfinished, name); is {
			_ = os.Remove(filepath.Join(s.cfg.Dir, name)) // else it only takes room
		}
	}
}

// draft is a file that is being written. It has its name only when it is whole and durable.
type draft struct {
	shelf *shelf
	file  *os.File
}

// begin makes an empty draft, if the disk has room for that size.
func (s *shelf) begin(size int64) (*draft, error) {
	if err := chunk.OS.MkdirAll(s.cfg.Dir); err != nil {
		return nil, fmt.Errorf("models.directory: %w", err)
	}
	if !s.cfg.Room(s.cfg.Dir, size) {
		return nil, errNoRoom
	}
	f, err := outputs.CreateReadable(s.cfg.Dir, unfinished) // as ledger files are, for backups
	if err != nil {
		return nil, fmt.Errorf("models.directory: %w", err)
	}
	return &draft{s, f}, nil
}

// Write implements io.Writer. It stops at the reserve of the disk, which the ledger needs.
func (d *draft) Write(p []byte) (int, error) {
	if !d.shelf.cfg.Room(d.shelf.cfg.Dir, int64(len(p))) {
		return 0, errNoRoom
	}
	n, err := d.file.Write(p)
	if chunk.NoRoom(err) {
		err = errNoRoom
	}
	return n, err
}

// publish makes the draft durable under its name, and has the shelf hold it.
func (d *draft) publish(n sealed.Name) error {
	s := d.shelf
	if err := errors.Join(d.file.Sync(), d.file.Close()); err != nil {
		return err
	}
	if err := os.Rename(d.file.Name(), s.path(n)); err != nil {
		return err
	}
	info, err := os.Stat(s.path(n))
	// The folder may be new itself, so its own name is made durable too, if this node may.
	_ = chunk.OS.SyncDir(filepath.Dir(s.cfg.Dir))
	if err = errors.Join(err, chunk.OS.SyncDir(s.cfg.Dir)); err == nil {
		s.hold(n, info)
	}
	return err
}

// discard removes the draft. It does nothing after publish.
func (d *draft) discard() {
	_ = d.file.Close()
	_ = os.Remove(d.file.Name())
}
