package backup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"concordat/ledger"
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/chunk"
)

const (
	// missingName is the file in which a restored folder lists what it lacks.
	missingName = "missing.txt"
	// ignoredSuffix marks a ledger file that nodes do not read.
	ignoredSuffix = ".ignored"
)

// Restore writes all of a backup that verifies into a folder of this machine. Its folders ledger,
// snapshots, models and keyring are like a node's, and serve to recover the service. Its
// service_cert.pem is the previous identity that a recovery asks for: it comes last, and only if
// one can begin. For a damaged backup Restore returns both a verdict and its error. It never writes
// to the backup.
func (c *Check) Restore(ctx context.Context, to string) (*Verdict, error) {
	if err := checkRestoreTarget(ctx, c.From, to); err != nil {
		return nil, err
	}
	d := &restoreDir{Dir: Dir(to)}
	defer os.RemoveAll(d.objectPath(Incoming))
	run, err := c.scan(ctx, func(name, file string) error { return d.hold(ctx, name, file) })
	var outgrown []string
	if err == nil {
		outgrown, err = d.findOutgrown(ctx)
	}
	if err == nil {
		err = d.publish(run)
	}
	for i := 0; i < len(outgrown) && err == nil; i++ {
		err = os.Remove(outgrown[i])
	}
	if err == nil {
		err = run.checkAtLeast()
	}
	if err == nil {
		err = run.restoreKeyring(ctx, d.Dir)
	}
	if err == nil {
		err = d.writeSummary(ctx, &run.verdict)
	}
	if err != nil {
		return nil, err
	}
	return &run.verdict, run.verdict.Err()
}

// restoreDir is the target of a restore. Only later files show whose a chunk is, so all wait in the
// folder Incoming until the scan has ended.
type restoreDir struct {
	Dir
	held []string
}

// hold takes a file. One that an earlier restore wrote is only compared, unless it is of the tail.
func (d *restoreDir) hold(ctx context.Context, name, file string) error {
	if _, err := os.Lstat(d.objectPath(name)); err == nil && !isOpenFile(path.Base(name)) {
		return d.Put(ctx, name, file)
	}
	d.held = append(d.held, name)
	return d.Overwrite(ctx, Incoming+"/"+name, file)
}

// isOpenFile reports whether a name is that of a ledger file without an end, as those of a tail.
func isOpenFile(name string) bool {
	n, ok := chunk.ParseName(name)
	return ok && n == chunk.Name{First: n.First}
}

// findOutgrown returns the files of an earlier tail whose place a chunk takes. It refuses a file
// without an end that has anything but the beginning of a new file: it may be a node's.
func (d *restoreDir) findOutgrown(ctx context.Context) (paths []string, err error) {
	existing, err := d.List(ctx, ledgerFolder)
	if err != nil {
		return nil, err
	}
	newFiles := map[ledger.Seqno]string{} // by their first seqno
	for _, o := range existing {
		if n, ok := parseCommittedName(o.Name); ok { // a restore was interrupted
			newFiles[n.First] = d.objectPath(ledgerFolder + "/" + o.Name)
		}
	}
	for _, name := range d.held {
		if n, ok := chunk.ParseName(path.Base(name)); ok {
			newFiles[n.First] = d.objectPath(Incoming + "/" + name)
		}
	}
	for _, o := range existing {
		if !isOpenFile(o.Name) {
			continue
		}
		n, _ := chunk.ParseName(o.Name)
		old := d.objectPath(ledgerFolder + "/" + o.Name)
		if !hasSameEntries(old, newFiles[n.First], o.Size) {
			return nil, foreignFileError(d.objectPath(ledgerFolder), o.Name)
		}
		if filepath.Base(newFiles[n.First]) != o.Name {
			paths = append(paths, old)
		}
	}
	return paths, nil
}

// hasSameEntries reports whether two ledger files are the same from their headers up to an offset.
func hasSameEntries(a, b string, end int64) bool {
	var sums [2][sha256.Size]byte
	for i, name := range []string{a, b} {
		file, err := os.Open(name)
		if err != nil {
			return false
		}
		entries := io.NewSectionReader(file, chunkHeaderSize, end-chunkHeaderSize)
		sums[i], _, err = hashReader(entries)
		if errors.Join(err, file.Close()) != nil {
			return false
		}
	}
	return sums[0] == sums[1]
}

// publish moves the proven files into their places. Chunks that a recovery cannot reach would keep
// it from starting, so they are marked as ignored.
func (d *restoreDir) publish(run *checkRun) error {
	folders := map[string]bool{}
	reached := run.verdict.Recoverable.Seqno
	for _, name := range d.held {
		if run.faults[name] != nil {
			continue
		}
		to := d.objectPath(name)
		stale := to + ignoredSuffix
		if n, _ := chunk.ParseName(path.Base(name)); reached > 0 && n.First > reached {
			to = stale
		}
		folders[filepath.Dir(to)] = true
		err := os.MkdirAll(filepath.Dir(to), 0o755)
		if err == nil {
			err = os.Rename(d.objectPath(Incoming+"/"+name), to)
		}
		if err == nil && to != stale {
			err = os.RemoveAll(stale)
		}
		if err != nil {
			return err
		}
	}
	var err error
	for folder := range folders {
		err = errors.Join(err, atomicfile.SyncDir(folder))
	}
	return err
}

// writeSummary writes missing.txt, or removes that of an earlier restore, and then the certificate.
func (d *restoreDir) writeSummary(ctx context.Context, v *Verdict) (err error) {
	if len(v.Damage) == 0 {
		err = os.RemoveAll(d.objectPath(missingName))
	} else {
		var text []byte
		for _, damage := range v.Damage {
			text = fmt.Appendln(text, damage)
		}
		err = d.Replace(ctx, missingName, fmt.Appendln(text, v.Outcome()))
	}
	if err != nil || v.Recoverable.IsZero() {
		return err
	}
	return d.Replace(ctx, certName, v.Service)
}

// checkRestoreTarget refuses to mix a restored ledger with another one.
func checkRestoreTarget(ctx context.Context, from Store, to string) error {
	for _, folder := range []string{ledgerFolder, snapshotFolder} {
		existing, err := Dir(to).List(ctx, folder)
		if err != nil || len(existing) == 0 {
			if err != nil {
				return err
			}
			continue
		}
		list, err := from.List(ctx, folder)
		if err != nil {
			return err
		}
		m, _ := loadManifest(ctx, from) // the scan reports a bad one
		list = append(list, Object{Name: m.Waiting})
		for _, o := range existing {
			name := strings.TrimSuffix(o.Name, ignoredSuffix)
			if !isOpenFile(name) &&
				!slices.ContainsFunc(list, func(x Object) bool { return x.Name == name }) {
				return foreignFileError(filepath.Join(to, folder), o.Name)
			}
		}
	}
	return nil
}

func foreignFileError(dir, name string) error {
	return fmt.Errorf("%s holds %s, which is not of this backup: restore into an empty folder", dir,
		name)
}
