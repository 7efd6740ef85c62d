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

// local uses the files in the ledger directory. Complete files of this ledger stay as they are.
// Good entries in other files are written to new files. The only errors are a directory or a state
// that cannot be written.
func (r *run) local(ctx context.Context) error {
	if err := os.MkdirAll(r.Dir, 0o755); err != nil {
		return fmt.Errorf("ledger.directory: %w: name a folder that this node can write to", err)
	}
	k := &keeper{run: r}
	if err := k.walk(ctx); err != nil {
		return err
	}
	aside, err := setAside(r.Dir, append(k.before, k.kept...), k.why, r.Log)
	if err != nil {
		return fmt.Errorf("ledger.directory: %w: this node must be able to write there", err)
	}
	last := r.start
	if n := len(k.kept); n > 0 {
		last = k.kept[n-1].Last
	}
	if err := r.resume(last); err != nil {
		return err
	}
	r.goOn(k.origin)
	if aside != "" {
		r.cache = append(r.cache, openCabinet(aside, chunk.DirOptions{Recovery: true}, r.Log))
	}
	if waiting := filepath.Join(r.Dir, prefetched); exists(waiting) {
		r.cache = append(r.cache, openCabinet(waiting, chunk.DirOptions{Recovery: true}, r.Log))
	}
	for _, dir := range r.Archives {
		c := openCabinet(dir, chunk.DirOptions{CommittedOnly: true}, r.Log)
		c.lent = true
		r.cache = append(r.cache, c)
	}
	if n := len(k.kept) + len(k.before); n > 0 {
		r.Log.Info("catch-up: files of the ledger directory are used as they are", "files", n,
			"of_before_the_snapshot", len(k.before), "last", last)
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// keeper reads the ledger directory and decides which files can stay.
type keeper struct {
	*run
	kept   []chunk.Info
	origin prefix.Origin // where the ledger goes on after the kept files
	// before has the complete files from before the snapshot. They stay without a check now,
	// because each reader of their entries checks them.
	before []chunk.Info
	why    map[string]string // why a file cannot stay, by name

	// These are about the file that is being read.
	info      chunk.Info
	positions []uint32
	end       int64 // the offset after the last entry
	flagged   bool  // the last entry ends the file
	odd       bool  // an entry in the middle ends the file, so no node of this service wrote it
}

// errRest ends the walk, because this file and all later ones cannot stay.
var errRest = errors.New("this file cannot stay as it is")

// walk reads the files. The error is not about them, so they must stay where they are.
func (k *keeper) walk(ctx context.Context) error {
	k.why, k.origin = map[string]string{}, k.check.Origin()
	d, err := chunk.OpenDir(k.Dir)
	if err != nil {
		return nil // a later write to the directory returns an error, if there is one
	}
	for _, bad := range d.Damaged() {
		k.why[filepath.Base(bad.File)] = bad.Err.Error()
	}
	for _, c := range d.Covered() {
		k.why[filepath.Base(c.Path)] = "another file holds its entries"
	}
	infos := map[string]chunk.Info{}
	for _, i := range d.Chunks() {
		if infos[i.Path] = i; i.Committed && i.Last <= k.start {
			k.before = append(k.before, i)
		}
	}
	k.info.Last = 0
	err = reader.Read(ctx, reader.Folder(d, k.start+1), k.Secrets, func(e *reader.Entry) error {
		if e.File != k.info.Path {
			if err := k.turn(infos[e.File], e.Raw); err != nil {
				return err
			}
		}
		return k.entry(e)
	})
	if err == nil {
		err = k.close(false)
	}
	if own := (*ownError)(nil); errors.As(err, &own) {
		return own
	}
	k.explain(err)
	return ctx.Err()
}

// turn ends the present file and begins the next one.
func (k *keeper) turn(next chunk.Info, raw []byte) error {
	h, err := ledger.ParseHeader(raw)
	if err != nil {
		return err
	}
	if k.info.Path != "" {
		if err := k.close(h.Flags&ledger.FlagChunkBefore != 0); err != nil {
			return err
		}
	} else if next.First != k.start+1 {
		return fmt.Errorf("%w: this node goes on with %d, and no file begins there",
			errRest, k.start+1)
	}
	k.info, k.positions, k.end, k.flagged, k.odd = next, nil, 0, false, false
	if !next.Committed || next.Name.Recovery {
		return fmt.Errorf("%w: it was not complete", errRest)
	}
	return nil
}

// entry checks an entry and applies it, and notes its place in the file.
func (k *keeper) entry(e *reader.Entry) error {
	if e.Seqno > k.to.Last.Seqno {
		return fmt.Errorf("the group's ledger ends at %d", k.to.Last.Seqno)
	}
	if k.unproven != nil && e.Seqno > k.PublicTo {
		return fmt.Errorf("%w: the service was recovered up to %d", errRest, k.PublicTo)
	}
	if _, err := k.prove(e); err != nil {
		return fmt.Errorf("from offset %d on it does not fit the service's ledger: %w",
			e.Offset, err)
	}
	h, err := ledger.ParseHeader(e.Raw)
	if err != nil {
		return err
	}
	first := len(k.positions) == 0
	k.odd = k.odd || k.flagged || !first && h.Flags&ledger.FlagChunkBefore != 0
	k.flagged = h.Flags&ledger.FlagChunkAfter != 0
	k.positions = append(k.positions, uint32(e.Offset))
	k.end = e.Offset + int64(len(e.Raw))
	return nil
}

// close decides whether a file with good entries stays. It must have the same bytes as the file
// with this name on every node of the service.
func (k *keeper) close(nextStarts bool) error {
	switch {
	case k.info.Path == "":
		return nil
	case k.odd || !k.flagged && !nextStarts || k.check.Last() != k.check.Mark().Last:
		return fmt.Errorf("%w: its entries are cut into files in another way than the service's",
			errRest)
	case !k.exact():
		return fmt.Errorf("%w: its table is not the one that belongs to its entries", errRest)
	}
	// The root at the end of the file proves all entries but the last one. Of that, only the flags
	// are not proven, and they were just checked.
	k.kept, k.origin = append(k.kept, k.info), k.check.Origin()
	return nil
}

// exact checks the parts of a file besides the entries: its header and its table.
func (k *keeper) exact() bool {
	table := make([]byte, 0, 4*len(k.positions))
	for _, at := range k.positions {
		table = binary.LittleEndian.AppendUint32(table, at)
	}
	f, err := os.Open(k.info.Path)
	if err != nil {
		return false
	}
	defer f.Close()
	got, header := make([]byte, len(table)+1), make([]byte, 8)
	n, _ := f.ReadAt(got, k.end)
	_, err = f.ReadAt(header, 0)
	return err == nil && string(got[:n]) == string(table) &&
		binary.LittleEndian.Uint64(header) == uint64(k.end)
}

// explain notes why the present file cannot stay.
func (k *keeper) explain(err error) {
	var damage *chunk.Error
	switch {
	case err == nil:
	case errors.As(err, &damage):
		k.why[filepath.Base(damage.File)] = damage.Error()
	case k.info.Path != "":
		k.why[filepath.Base(k.info.Path)] = err.Error()
	}
}

// cabinet is a directory with entries that may be useful.
type cabinet struct {
	dir *chunk.Dir
	at  string
	bad bool // it had wrong entries, and is not used again
	// lent is true for a read-only directory, in which nothing is removed.
	lent bool
	// from and to are the first and the last entry that were taken from here without a gap.
	from, to ledger.Seqno
}

func openCabinet(path string, o chunk.DirOptions, log *slog.Logger) *cabinet {
	c := &cabinet{at: path}
	var err error
	if c.dir, err = o.Open(path); err != nil {
		log.Warn("catch-up: a folder cannot be read; its entries are fetched instead",
			"folder", path, "err", err)
		c.bad = true
	}
	return c
}

// firstFrom returns the first seqno from s on that the cabinet may have, 0 for none.
func (c *cabinet) firstFrom(s ledger.Seqno) ledger.Seqno {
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

// fromCache takes the next entries from a cabinet. It returns false if none has them.
func (r *run) fromCache(ctx context.Context) (found bool, err error) {
	for _, c := range r.cache {
		if from := r.next(); c.firstFrom(from) != from {
			continue
		}
		if found, err = r.empty(ctx, c); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

var errEnough = errors.New("that is all there is to take")

// empty takes the next entries from a cabinet, as far as they fit. It returns false if there are
// none.
func (r *run) empty(ctx context.Context, c *cabinet) (found bool, err error) {
	from := r.next()
	err = reader.Read(ctx, reader.Folder(c.dir, from), r.Secrets, func(e *reader.Entry) error {
		switch {
		case e.Seqno > r.to.Last.Seqno:
			return errEnough
		case e.Seqno != r.next():
			return chunk.ErrGap
		}
		return r.take(e)
	})
	if _, ok := errors.AsType[*ownError](err); ok {
		return false, err
	}
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	if r.next() < from { // it began again, and decided whether the cabinet is still good
		return true, nil
	}
	if err != nil && !errors.Is(err, errEnough) {
		c.bad = true
		r.Log.Warn("catch-up: entries of an earlier run are used as far as they fit; the rest is fetched", "folder", c.at, "fit_up_to", r.next()-1, "err", err)
	}
	if r.next() == from {
		return false, nil
	}
	if c.from == 0 || c.to != from-1 {
		c.from = from
	}
	c.to = r.next() - 1
	return true, nil
}

// tidy removes the files whose entries are all in the new ledger files. Other files stay, so that
// the operator can examine them.
func (c *cabinet) tidy() {
	if c.lent {
		return
	}
	if filepath.Base(c.at) == prefetched {
		_ = os.RemoveAll(c.at) // this process made the folder, and has the whole ledger now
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
	_ = os.Remove(c.at) // this works only if the folder is empty
	if above := filepath.Dir(c.at); filepath.Base(above) == asideFolder {
		_ = os.Remove(above)
	}
}
