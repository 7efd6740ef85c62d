package snapshots

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/snapshot"
)

// Pruner removes the snapshots and ledger files that exceed a node's retention limits. It removes
// nothing without proof: a snapshot only if it is this service's and a newer one is whole, and
// a ledger file only if it verifies and a copy has the same bytes. One goroutine calls Prune.
type Pruner struct {
	Snapshots string  // the folder
	MaxSnaps  *uint64 // nil for all
	// Downloads has the snapshots that stay a little longer; nil for none.
	Downloads *Downloads
	Ledger    string
	MaxChunks *uint64
	Archives  []string // folders that may have copies of ledger files
	// Verify returns an error unless a snapshot is whole and was made by the service.
	Verify func(path string) error
	// ServiceKeys returns the public keys of the service and of those that it was recovered from.
	ServiceKeys func() ([][]byte, error)
	// OnBadSnapshot gets the name of a snapshot that keeps files from being removed.
	OnBadSnapshot func(name string)
	// VerifyChunk returns an error unless a file in Ledger has the bytes that the service wrote.
	VerifyChunk func(chunk.Name) error
	// Release removes ledger files, and makes the node read their entries from the archives.
	Release func(files []chunk.Name, archives ...string) error
	// Offload, if set, removes those of some ledger files that ledger.archive_url has.
	Offload func(ctx context.Context, files []chunk.Name, mayRemove func(chunk.Name) bool)
	Log     *slog.Logger

	lastRead  string          // the newest snapshot at the last verification
	restUntil time.Time       // before which it is not read again
	foreign   []string        // the snapshots of other services
	warned    map[string]bool // what the log has already
}

// maxRelease bounds the ledger files of one call of Prune, because each is read twice.
const maxRelease = 100

// restBytesPerSecond bounds the average rate at which the same snapshot is read again.
const restBytesPerSecond = 2 << 20

// Prune removes the files beyond the numbers to keep, oldest first.
func (p *Pruner) Prune(ctx context.Context) {
	paths, err := Find([]string{p.Snapshots}, 0)
	if err != nil {
		p.warnOnce("snapshots.directory", err)
	}
	paths = slices.DeleteFunc(paths, func(s string) bool { return slices.Contains(p.foreign, s) })
	if len(paths) == 0 || paths[0] == p.lastRead && time.Now().Before(p.restUntil) {
		return
	}
	kept, surplus := p.splitSnapshots(paths)
	// Snapshots may have gigabytes, so they are read only when a file is about to go.
	keptAreGood := sync.OnceValue(func() bool { return p.verifyKept(kept) })
	if len(surplus) > 0 && keptAreGood() {
		p.removeSnapshots(surplus)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	mayRemove := func(n chunk.Name) bool {
		if !keptAreGood() {
			stop()
			return false
		}
		return p.isChunkGood(n)
	}
	needed := firstNeededEntry(kept)
	if p.Offload != nil {
		p.Offload(ctx, p.surplusChunks(needed), mayRemove)
	}
	files := p.prunableChunks(ctx, needed, mayRemove)
	if len(files) > 0 {
		p.releaseChunks(files)
	}
	if len(files) == maxRelease { // more are waiting
		p.restUntil = time.Time{}
	}
}

// firstNeededEntry returns from where the ledger stays: a boot needs all that follows the oldest
// snapshot. The file that ends with the newest one stays too.
func firstNeededEntry(kept []string) ledger.Seqno {
	newest, _ := snapshot.ParseName(filepath.Base(kept[0]))
	oldest, _ := snapshot.ParseName(filepath.Base(kept[len(kept)-1]))
	return min(oldest.Seqno+1, newest.Seqno)
}

// splitSnapshots returns the snapshots that must stay usable, and those to remove. If all stay,
// only the newest two count as kept, or no ledger file could ever go.
func (p *Pruner) splitSnapshots(paths []string) (kept, surplus []string) {
	if p.MaxSnaps == nil || *p.MaxSnaps == 0 {
		return paths[:min(len(paths), 2)], nil
	}
	n := min(uint64(len(paths)), *p.MaxSnaps)
	return paths[:n], p.withoutDownloads(paths[n:])
}

// maxHeld bounds the snapshots that stay for downloads, which anybody may begin.
const maxHeld = 2

// withoutDownloads leaves out the newest of some snapshots that are being downloaded.
func (p *Pruner) withoutDownloads(paths []string) (idle []string) {
	for i, path := range paths {
		if held := i - len(idle); held == maxHeld || !p.Downloads.inProgress(filepath.Base(path)) {
			idle = append(idle, path)
		}
	}
	return idle
}

func (p *Pruner) warnOnce(what string, err error) {
	if p.warned == nil {
		p.warned = map[string]bool{}
	}
	if !p.warned[what] {
		p.warned[what] = true
		p.Log.Warn("old files stay", "file", what, "because", err)
	}
}

// verifyKept reads the newest and the oldest of the kept snapshots. An earlier result is of no use,
// because a file rots without a change of its date. The oldest may be from before a recovery.
func (p *Pruner) verifyKept(kept []string) bool {
	path := kept[0]
	if info, err := os.Stat(path); err == nil {
		rest := time.Duration(info.Size()/restBytesPerSecond) * time.Second
		p.lastRead, p.restUntil = path, time.Now().Add(rest)
	}
	err := p.Verify(path)
	if err == nil && len(kept) > 1 {
		path = kept[len(kept)-1]
		err = CheckIntact(chunk.OS, path)
	}
	if err != nil {
		p.warnOnce(path, err)
		p.OnBadSnapshot(filepath.Base(path))
	}
	return err == nil
}

// isChunkGood verifies a ledger file that equals its copy: that may be a copy of the damage.
func (p *Pruner) isChunkGood(n chunk.Name) bool {
	err := p.VerifyChunk(n)
	if err != nil {
		p.warnOnce(n.String(), err)
	}
	return err == nil
}

// checkOwn returns an error unless a snapshot names this service, or one before it.
func (p *Pruner) checkOwn(path string) error {
	known, err := p.ServiceKeys()
	if err != nil {
		return err
	}
	l, err := loadFile(chunk.OS, path, path)
	if err != nil {
		p.OnBadSnapshot(filepath.Base(path))
		return err
	}
	defer l.Close()
	cert, err := keys.ParseCertPEM(l.serviceCertPEM())
	isNamed := func(key []byte) bool { return bytes.Equal(key, cert.RawSubjectPublicKeyInfo) }
	if err != nil || slices.ContainsFunc(known, isNamed) {
		return err
	}
	p.foreign = append(p.foreign, path)
	return errors.New("it is the snapshot of another service: move it away")
}

func (p *Pruner) removeSnapshots(paths []string) {
	for _, path := range paths {
		err := p.checkOwn(path)
		if err == nil {
			err = os.Remove(path)
		}
		if err != nil {
			p.warnOnce(path, err)
			continue
		}
		p.Log.Info("an old snapshot is removed", "file", path)
	}
}

// committedChunks returns the committed ledger files, oldest first.
func (p *Pruner) committedChunks() (list []chunk.Name) {
	names, err := chunk.OS.List(p.Ledger)
	if err != nil {
		p.warnOnce(p.Ledger, err)
	}
	for _, s := range names {
		if n, ok := chunk.ParseName(s); ok && n.Committed && !n.Recovery &&
			!n.Ignored && n.String() == s {
			list = append(list, n)
		}
	}
	slices.SortFunc(list, func(a, b chunk.Name) int { return cmp.Compare(a.First, b.First) })
	return list
}

// prunableChunks returns the oldest ledger files beyond the number to keep. It returns only files
// that end before a snapshot and that an archive has.
func (p *Pruner) prunableChunks(ctx context.Context, before ledger.Seqno,
	mayRemove func(chunk.Name) bool) (files []chunk.Name) {
	if len(p.Archives) == 0 {
		return nil
	}
	var without error // the first file without a copy: one line in the log is enough
	for _, n := range p.surplusChunks(before) {
		if len(files) == maxRelease || ctx.Err() != nil {
			break
		}
		if err := p.checkArchived(n.String()); err != nil {
			without = cmp.Or(without, fmt.Errorf("%s: %w", n, err))
			continue
		}
		if mayRemove(n) {
			files = append(files, n)
		}
	}
	if without != nil {
		p.warnOnce(p.Ledger, without)
	}
	return files
}

func (p *Pruner) releaseChunks(files []chunk.Name) {
	var there []string
	for _, dir := range p.Archives {
		if _, err := os.Stat(dir); err == nil {
			there = append(there, dir)
		}
	}
	if err := p.Release(files, there...); err != nil {
		p.warnOnce(p.Ledger, err)
		return
	}
	p.Log.Info("ledger files are removed that a read-only directory has", "from", files[0].String(),
		"to", files[len(files)-1].String(), "files", len(files))
}

var errNoCopy = errors.New("none of ledger.read_only_directories has the same file")

// checkArchived finds a file with the same bytes in an archive.
func (p *Pruner) checkArchived(name string) error {
	here, err := os.Stat(p.Ledger)
	if err != nil {
		return err
	}
	err = errNoCopy
	for _, dir := range p.Archives {
		there, bad := os.Stat(dir)
		if bad != nil || os.SameFile(here, there) { // another name of the same folder is not a copy
			continue
		}
		if bad = compareFiles(filepath.Join(p.Ledger, name), filepath.Join(dir, name)); bad == nil {
			bad = syncFile(dir)
		}
		if bad == nil {
			return nil
		}
		if !errors.Is(bad, os.ErrNotExist) {
			err = bad
		}
	}
	return err
}

// compareFiles compares a file with its copy. The copy must be on the disk, because it will soon be
// the only one.
func compareFiles(path, other string) error {
	if info, err := os.Lstat(other); err != nil || !info.Mode().IsRegular() {
		return errors.Join(err, errNoCopy)
	}
	a, err := os.Open(path)
	if err != nil {
		return err
	}
	defer a.Close()
	b, err := os.Open(other)
	if err != nil {
		return err
	}
	defer b.Close()
	if err := compareReaders(a, b, other); err != nil {
		return err
	}
	return syncFile(other)
}

// syncFile waits until a file or a folder is on the disk. A read-only file system has nothing to
// write, and may return an error that says so.
func syncFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Sync(); err != nil && !errors.Is(err, syscall.EINVAL) &&
		!errors.Is(err, syscall.EROFS) {
		return err
	}
	return nil
}

// compareReaders compares two files to their ends.
func compareReaders(a, b io.Reader, name string) error {
	const piece = 256 << 10
	x, y := make([]byte, piece), make([]byte, piece)
	for {
		n, errA := io.ReadFull(a, x)
		m, errB := io.ReadFull(b, y)
		if n != m || string(x[:n]) != string(y[:m]) {
			return fmt.Errorf("%s has other bytes", name)
		}
		endA, endB := isEOF(errA), isEOF(errB)
		switch {
		case endA && endB:
			return nil
		case errA != nil && !endA || errB != nil && !endB:
			return errors.Join(errA, errB)
		case endA != endB:
			return fmt.Errorf("%s has another length", name)
		}
	}
}

func isEOF(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }
