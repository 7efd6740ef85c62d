package catchup

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
	"concordat/ledger/reader"
)

// adoptLocalFiles uses the files in the ledger directory. Complete files of this ledger stay as
// they are. Good entries in other files are written to new files. The only errors are a directory
// or a state that cannot be written.
func (r *syncer) adoptLocalFiles(ctx context.Context) error {
	if err := os.MkdirAll(r.Dir, 0o755); err != nil {
		return fmt.Errorf("ledger.directory: %w: name a folder that this node can write to", err)
	}
	k := &dirScanner{syncer: r}
	if err := k.scanFiles(ctx); err != nil {
		return err
	}
	aside, err := quarantineFiles(r.Dir, append(k.before, k.retained...), k.why, r.Log)
	if err != nil {
		return fmt.Errorf("ledger.directory: %w: this node must be able to write there", err)
	}
	last := r.start
	if n := len(k.retained); n > 0 {
		last = k.retained[n-1].Last
	}
	if err := r.reopenFiles(last); err != nil {
		return err
	}
	r.resetTo(k.origin)
	if aside != "" {
		r.caches = append(r.caches, openCacheDir(aside, chunk.DirOptions{Recovery: true}, r.Log))
	}
	if waiting := filepath.Join(r.Dir, prefetchDir); pathExists(waiting) {
		r.caches = append(r.caches, openCacheDir(waiting, chunk.DirOptions{Recovery: true}, r.Log))
	}
	for _, dir := range r.Archives {
		c := openCacheDir(dir, chunk.DirOptions{CommittedOnly: true}, r.Log)
		c.readOnly = true
		r.caches = append(r.caches, c)
	}
	if n := len(k.retained) + len(k.before); n > 0 {
		r.Log.Info("catch-up: files of the ledger directory are used as they are", "files", n,
			"of_before_the_snapshot", len(k.before), "last", last)
	}
	return nil
}

func pathExists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// dirScanner reads the ledger directory and decides which files can stay.
type dirScanner struct {
	*syncer
	retained []chunk.Info
	origin   prefix.Origin // where the ledger goes on after the retained files
	// before has the complete files from before the snapshot. They stay without a check now,
	// because each reader of their entries checks them.
	before []chunk.Info
	why    map[string]string // why a file cannot stay, by name

	// These are about the file that is being read.
	info        chunk.Info
	positions   []uint32
	end         int64 // the offset after the last entry
	endsChunk   bool  // the last entry ends the file
	badBoundary bool  // an entry in the middle ends the file, so no node of this service wrote it
}

// errNotReusable ends the walk, because this file and all later ones cannot stay.
var errNotReusable = errors.New("this file cannot stay as it is")

// errIncomplete is no fault: each node that stops leaves an open file.
var errIncomplete = fmt.Errorf("%w: it was not complete", errNotReusable)

// scanFiles reads the files. The error is not about them, so they must stay where they are.
func (s *dirScanner) scanFiles(ctx context.Context) error {
	s.why, s.origin = map[string]string{}, s.check.Origin()
	d, err := chunk.OpenDir(s.Dir)
	if err != nil {
		return nil // a later write to the directory returns an error, if there is one
	}
	for _, bad := range d.Damaged() {
		s.why[filepath.Base(bad.File)] = bad.Err.Error()
	}
	for _, c := range d.Covered() {
		s.why[filepath.Base(c.Path)] = "another file holds its entries"
	}
	infos := map[string]chunk.Info{}
	for _, i := range d.Chunks() {
		if infos[i.Path] = i; i.Committed && i.Last <= s.start {
			s.before = append(s.before, i)
		}
	}
	s.info.Last = 0
	err = reader.Read(ctx, reader.DirSource(d, s.start+1), s.Secrets, func(e *reader.Entry) error {
		if e.File != s.info.Path {
			if err := s.beginFile(infos[e.File], e.Raw); err != nil {
				return err
			}
		}
		return s.scanEntry(e)
	})
	if err == nil {
		err = s.endFile(false)
	}
	if own := (*localError)(nil); errors.As(err, &own) {
		return own
	}
	s.recordReason(err)
	return ctx.Err()
}

// beginFile ends the present file and begins the next one.
func (s *dirScanner) beginFile(next chunk.Info, raw []byte) error {
	h, err := ledger.ParseHeader(raw)
	if err != nil {
		return err
	}
	if s.info.Path != "" {
		if err := s.endFile(h.Flags&ledger.FlagChunkBefore != 0); err != nil {
			return err
		}
	} else if next.First != s.start+1 {
		return fmt.Errorf("%w: this node goes on with %d, and no file begins there",
			errNotReusable, s.start+1)
	}
	s.info, s.positions, s.end, s.endsChunk, s.badBoundary = next, nil, 0, false, false
	if !next.Committed || next.Name.Recovery {
		return errIncomplete
	}
	return nil
}

// scanEntry checks an entry and applies it, and notes its offset in the file.
func (s *dirScanner) scanEntry(e *reader.Entry) error {
	if e.Seqno > s.target.Last.Seqno {
		return fmt.Errorf("the group's ledger ends at %d", s.target.Last.Seqno)
	}
	if s.unproven != nil && e.Seqno > s.PublicTo {
		return fmt.Errorf("%w: the service was recovered up to %d", errNotReusable, s.PublicTo)
	}
	if _, err := s.verifyAndApply(e); err != nil {
		return fmt.Errorf("from offset %d on it does not fit the service's ledger: %w",
			e.Offset, err)
	}
	h, err := ledger.ParseHeader(e.Raw)
	if err != nil {
		return err
	}
	first := len(s.positions) == 0
	s.badBoundary = s.badBoundary || s.endsChunk || !first && h.Flags&ledger.FlagChunkBefore != 0
	s.endsChunk = h.Flags&ledger.FlagChunkAfter != 0
	s.positions = append(s.positions, uint32(e.Offset))
	s.end = e.Offset + int64(len(e.Raw))
	return nil
}

// endFile decides whether a file with good entries stays. It must have the same bytes as the file
// with this name on every node of the service.
func (s *dirScanner) endFile(nextStarts bool) error {
	switch {
	case s.info.Path == "":
		return nil
	case s.badBoundary || !s.endsChunk && !nextStarts || s.check.Last() != s.check.Mark().Last:
		return fmt.Errorf("%w: its entries are cut into files in another way than the service's",
			errNotReusable)
	case !s.hasExactFraming():
		return fmt.Errorf("%w: its table is not the one that belongs to its entries",
			errNotReusable)
	}
	// The root at the end of the file proves all entries but the last one. Of that, only the flags
	// are not proven, and they were just checked.
	s.retained, s.origin = append(s.retained, s.info), s.check.Origin()
	return nil
}

// hasExactFraming checks the parts of a file besides the entries: its header and its table.
func (s *dirScanner) hasExactFraming() bool {
	table := make([]byte, 0, 4*len(s.positions))
	for _, at := range s.positions {
		table = binary.LittleEndian.AppendUint32(table, at)
	}
	f, err := os.Open(s.info.Path)
	if err != nil {
		return false
	}
	defer f.Close()
	got, header := make([]byte, len(table)+1), make([]byte, 8)
	n, _ := f.ReadAt(got, s.end)
	_, err = f.ReadAt(header, 0)
	return err == nil && string(got[:n]) == string(table) &&
		binary.LittleEndian.Uint64(header) == uint64(s.end)
}

// recordReason notes why the present file cannot stay.
func (s *dirScanner) recordReason(err error) {
	var damage *chunk.Error
	switch {
	case err == nil:
	case errors.As(err, &damage):
		s.why[filepath.Base(damage.File)] = damage.Error()
	case s.info.Path != "":
		s.why[filepath.Base(s.info.Path)] = err.Error()
	}
}

// cacheDir is a directory with entries that may be useful.
type cacheDir struct {
	dir  *chunk.Dir
	path string
	bad  bool // it had wrong entries, and is not used again
	// readOnly is true for a read-only directory, in which nothing is removed.
	readOnly bool
	// from and to are the first and the last entry that were taken from here without a gap.
	from, to ledger.Seqno
}

func openCacheDir(path string, o chunk.DirOptions, log *slog.Logger) *cacheDir {
	c := &cacheDir{path: path}
	var err error
	if c.dir, err = o.Open(path); err != nil {
		log.Warn("catch-up: a folder cannot be read; its entries are fetched instead",
			"folder", path, "err", err)
		c.bad = true
	}
	return c
}

// firstFrom returns the first seqno from s on that the cache directory may have, 0 for none.
func (c *cacheDir) firstFrom(s ledger.Seqno) ledger.Seqno {
	if c.bad {
		return 0
	}
	for _, i := range c.dir.Chunks() {
		if i.Last >= s && i.Entries() > 0 {
			return max(i.First, s)
		}
	}
	return 0
}

// readFromCaches takes the next entries from a cache directory. It returns false if none has them.
func (r *syncer) readFromCaches(ctx context.Context) (found bool, err error) {
	for _, c := range r.caches {
		if from := r.nextSeqno(); c.firstFrom(from) != from {
			continue
		}
		if found, err = r.drainCache(ctx, c); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

var errStopRead = errors.New("that is all there is to take")

// drainCache takes the next entries from a cache directory, as far as they fit. It returns false if
// there are none.
func (r *syncer) drainCache(ctx context.Context, c *cacheDir) (found bool, err error) {
	from := r.nextSeqno()
	err = reader.Read(ctx, reader.DirSource(c.dir, from), r.Secrets, func(e *reader.Entry) error {
		switch {
		case e.Seqno > r.target.Last.Seqno:
			return errStopRead
		case e.Seqno != r.nextSeqno():
			return chunk.ErrGap
		}
		return r.ingestEntry(e)
	})
	if _, ok := errors.AsType[*localError](err); ok {
		return false, err
	}
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	// it began again, and decided whether the cache directory is still good
	if r.nextSeqno() < from {
		return true, nil
	}
	if err != nil && !errors.Is(err, errStopRead) {
		c.bad = true
		r.Log.Warn("catch-up: entries of an earlier run are used as far as they fit; the rest is fetched", "folder", c.path, "fit_up_to", r.nextSeqno()-1, "err", err)
	}
	if r.nextSeqno() == from {
		return false, nil
	}
	if c.from == 0 || c.to != from-1 {
		c.from = from
	}
	c.to = r.nextSeqno() - 1
	return true, nil
}

// removeCopied removes the files whose entries are all in the new ledger files. Other files stay,
// so that the operator can examine them.
func (c *cacheDir) removeCopied() {
	if c.readOnly {
		return
	}
	if filepath.Base(c.path) == prefetchDir {
		_ = os.RemoveAll(c.path) // this process made the folder, and has the whole ledger now
		return
	}
	if c.dir == nil {
		return
	}
	for _, i := range c.dir.Chunks() {
		if c.from > 0 && i.First >= c.from && i.Last <= c.to && i.Torn == nil {
			_ = os.Remove(i.Path) // a copy
		}
	}
	_ = os.Remove(c.path) // this works only if the folder is empty
	if above := filepath.Dir(c.path); filepath.Base(above) == QuarantineDir {
		_ = os.Remove(above)
	}
}
