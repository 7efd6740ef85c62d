package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
)

// Check reads a backup back. It audits all of it, from the first entry on.
type Check struct {
	From        Store
	Staging     string
	ServiceCert []byte
	// NodeSignatures is as in Job.
	NodeSignatures bool
	// AtLeast, unless zero, is a transaction known to be committed. The backup must have it.
	// Without it, a backup that was reset to an older state would pass.
	AtLeast    ledger.TxID
	OnProgress func(Progress)
}

// Verdict is the content of a backup, after all of it was read.
type Verdict struct {
	Last      ledger.TxID
	Root      ledger.Digest
	Chunks    int
	Bytes     int64
	Entries   uint64
	Snapshots []string // those proven by the ledger, oldest first
	Models    []string // the names of their sealed files
	Service   []byte   // the certificate of the service that signed last
}

// Verify audits everything in the backup.
func (c *Check) Verify(ctx context.Context) (*Verdict, error) {
	return c.verifyAll(ctx, nil)
}

// VerifyLedger audits a folder of ledger files that has no backup.json, and whose last file may
// still grow. The verdict has the last signature, and the root that it signed. From is not used.
func (c *Check) VerifyLedger(dir string) (*Verdict, error) {
	r, err := audit.Verify([]string{dir}, audit.Options{
		ServiceCert: c.ServiceCert, NodeSignatures: c.NodeSignatures, AtLeast: c.AtLeast,
	})
	switch {
	case err != nil:
		return nil, err
	case !r.OK() || r.LastSigned.IsZero():
		return nil, fmt.Errorf("%w: %s", ErrRefused, formatFindings(r))
	}
	v := &Verdict{
		Last: r.LastSigned, Root: r.SignedRoot, Chunks: len(r.Files), Entries: r.LastSigned.Seqno,
	}
	for _, f := range r.Files {
		if info, err := os.Stat(f.Path); err == nil { // else it was completed meanwhile
			v.Bytes += info.Size()
		}
	}
	return v, nil
}

// Restore verifies a backup and writes it into a folder of this machine. Its folders ledger,
// snapshots and models are like a node's, and serve to recover the service. Its service_cert.pem is
// the previous identity that a recovery asks for. Files of an interrupted restore are checked and
// kept.
func (c *Check) Restore(ctx context.Context, to string) (*Verdict, error) {
	if err := checkRestoreTarget(ctx, c.From, to); err != nil {
		return nil, err
	}
	d := Dir(to)
	v, err := c.verifyAll(ctx, func(name, file string) error { return d.Put(ctx, name, file) })
	if err != nil {
		return nil, err
	}
	if err := d.Replace(ctx, certName, v.Service); err != nil {
		return nil, err
	}
	return v, os.RemoveAll(d.objectPath(Incoming))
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
		for _, o := range existing {
			if !slices.ContainsFunc(list, func(x Object) bool { return x.Name == o.Name }) {
				return fmt.Errorf("%s holds %s, which is not of this backup: restore into an empty folder", filepath.Join(to, folder), o.Name)
			}
		}
	}
	return nil
}

// checkRun is the state of a running Check.
type checkRun struct {
	*Check
	expected *audit.Point // by backup.json
	// takes each verified file; nil if files are only checked
	restoreFile func(name, file string) error
	// the ledger's evidence of the backup's snapshots
	evidence map[ledger.Seqno]snapshot.Evidence
	verified *audit.Point
	services []string
	verdict  Verdict
}

// verifyAll audits the chunks in order, and then snapshots and models. It passes verified files to
// restoreFile.
func (c *Check) verifyAll(ctx context.Context, restoreFile func(name, file string) error) (*Verdict,
	error) {
	m, err := loadManifest(ctx, c.From)
	if err != nil {
		return nil, err
	}
	if m.Point == nil {
		return nil, fmt.Errorf("there is no backup here: %s %w", manifestName, ErrNotFound)
	}
	chunks, err := listChunks(ctx, c.From)
	if err != nil {
		return nil, err
	}
	snapshots, err := listSnapshots(ctx, c.From)
	if err != nil {
		return nil, err
	}
	p := &checkRun{
		Check: c, expected: m.Point, restoreFile: restoreFile,
		evidence: map[ledger.Seqno]snapshot.Evidence{},
	}
	for _, n := range snapshots {
		p.evidence[n.Evidence] = snapshot.Evidence{}
	}
	for i, n := range chunks {
		if err := p.verifyChunk(ctx, n, i == len(chunks)-1); err != nil {
			return nil, err
		}
	}
	if len(chunks) == 0 {
		return nil, checkReachesManifest(nil, m.Point)
	}
	v := &p.verdict
	v.Last, v.Root, v.Service = p.verified.Last, p.verified.Root, p.verified.ServiceCert()
	if err := p.verifySnapshots(ctx, snapshots); err != nil {
		return v, err
	}
	return v, p.verifyModels(ctx, m.Models)
}

// verifyChunk audits the next chunk.
func (c *checkRun) verifyChunk(ctx context.Context, n chunk.Name, last bool) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	err := c.processFile(ctx, ledgerFolder, n.String(), func(dir string) error {
		next, err := auditChunk(dir, c.verified)
		if err == nil && last {
			err = c.verifyEnd(next)
		}
		if err == nil {
			err = c.inspectEntries(dir, n)
		}
		if err == nil {
			c.verified = next
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", n, err)
	}
	v := &c.verdict
	c.services = appendService(c.services, c.verified)
	v.Chunks++
	v.Entries = c.verified.Last.Seqno
	if c.OnProgress != nil {
		c.OnProgress(Progress{
			Seqno: c.verified.Last.Seqno, Target: c.expected.Last.Seqno, Bytes: v.Bytes,
			Chunks: v.Chunks,
		})
	}
	return nil
}

// verifyEnd checks that the last chunk is where the backup should end, and that the service signed
// it. Until then nothing shows whose ledger this is.
func (c *checkRun) verifyEnd(at *audit.Point) error {
	if err := checkReachesManifest(at, c.expected); err != nil {
		return err
	}
	if c.AtLeast.Seqno > at.Last.Seqno {
		return fmt.Errorf("%w: transaction %s is known to be committed, and the backup ends at %s: it was taken back to an older state, or the transaction came later", ErrRefused, c.AtLeast, at.Last)
	}
	return trustAnchor{c.ServiceCert, c.NodeSignatures}.verifyPoint(at)
}

// inspectEntries reads the evidence of the backup's snapshots from the entries of a chunk, and
// looks for the transaction that must be there.
func (c *checkRun) inspectEntries(dir string, n chunk.Name) error {
	if id := c.AtLeast; n.First <= id.Seqno && id.Seqno <= n.Last {
		e, err := readEntry(dir, id.Seqno)
		if err != nil {
			return err
		}
		if e.ID() != id {
			return fmt.Errorf("%w: transaction %s is known to be committed, and the backup has %s in its place", ErrRefused, id, e.ID())
		}
	}
	for at := range c.evidence {
		if at < n.First || at > n.Last {
			continue
		}
		e, err := readEntry(dir, at)
		if err != nil {
			return err
		}
		if row, ok := e.Public.Writes.Single(snapshot.EvidenceTable); ok {
			if c.evidence[at], err = snapshot.ParseEvidence(row); err != nil {
				return fmt.Errorf("%w: entry %d: %w", ErrRefused, at, err)
			}
		}
	}
	return nil
}

// processFile fetches a file, checks it, and passes it to restoreFile.
func (c *checkRun) processFile(ctx context.Context, folder, name string,
	verify func(dir string) error) error {
	dir, err := os.MkdirTemp(c.Staging, "check-")
	if err != nil {
		return fmt.Errorf("a folder for temporary files: %w", err)
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, name)
	size, err := c.stageFile(ctx, folder, name, file)
	if err != nil {
		return err
	}
	c.verdict.Bytes += size
	if err := verify(dir); err != nil || c.restoreFile == nil {
		return err
	}
	return c.restoreFile(folder+"/"+name, file)
}

// stageFile copies a file to this machine. If the file is on this machine already, a check alone
// needs no copy. A file to restore is always copied first, so that it cannot change after the
// check.
func (c *checkRun) stageFile(ctx context.Context, folder, name, file string) (int64, error) {
	if d, ok := c.From.(Dir); ok && c.restoreFile == nil &&
		os.Link(filepath.Join(d.objectPath(folder), name), file) == nil {
		info, err := os.Stat(file)
		if err != nil {
			return 0, err
		}
		return info.Size(), nil
	}
	return fetchToFile(ctx, storeFetcher{c.From, folder}, Object{Name: name}, file)
}

// listChunks returns the chunks of a backup in order. It includes those that an interrupted run
// stored.
func listChunks(ctx context.Context, from Store) ([]chunk.Name, error) {
	list, err := from.List(ctx, ledgerFolder)
	if err != nil {
		return nil, err
	}
	var out []chunk.Name
	for _, o := range list {
		n, ok := chunk.ParseName(o.Name)
		if !ok || !n.Committed || n.Recovery || n.Ignored {
			return nil, fmt.Errorf("%w: %s is no committed chunk: somebody else wrote it into the backup", ErrRefused, o.Name)
		}
		out = append(out, n)
	}
	slices.SortFunc(out, func(a, b chunk.Name) int {
		return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(a.Last, b.Last))
	})
	return out, nil
}

// checkReachesManifest compares the result with the point in backup.json.
func checkReachesManifest(at, expected *audit.Point) error {
	switch {
	case at == nil:
		return fmt.Errorf("%w: %s names a ledger up to %s, but there are no chunks here",
			ErrRefused,
			manifestName, expected.Last)
	case at.Last.Seqno < expected.Last.Seqno:
		return fmt.Errorf("%w: %s names a ledger up to %s, but the chunks here end at %s: the last ones are missing", ErrRefused, manifestName, expected.Last, at.Last)
	case at.Last == expected.Last && at.Root != expected.Root:
		return fmt.Errorf("%w: %s and the chunks are of different ledgers",
			ErrRefused, manifestName)
	}
	return nil
}

// listSnapshots returns the snapshots of a backup, oldest first.
func listSnapshots(ctx context.Context, from Store) ([]snapshot.Name, error) {
	list, err := from.List(ctx, snapshotFolder)
	if err != nil {
		return nil, err
	}
	out := make([]snapshot.Name, 0, len(list))
	for _, o := range list {
		n, ok := snapshot.ParseName(o.Name)
		if !ok || !n.Committed {
			return nil, fmt.Errorf("%w: %s is no snapshot: somebody else wrote it into the backup",
				ErrRefused, o.Name)
		}
		out = append(out, n)
	}
	slices.SortFunc(out, func(a, b snapshot.Name) int {
		return cmp.Or(cmp.Compare(a.Seqno, b.Seqno), cmp.Compare(a.Evidence, b.Evidence))
	})
	return out, nil
}

// verifySnapshots checks each snapshot by the ledger, which has the digest of every one, and by its
// own receipt, which a node checks when it starts from the snapshot.
func (c *checkRun) verifySnapshots(ctx context.Context, list []snapshot.Name) error {
	for _, n := range list {
		if n.Evidence > c.verified.Last.Seqno {
			return fmt.Errorf("%w: %s is of a part of the ledger that is not in the backup",
				ErrRefused, n)
		}
		err := c.processFile(ctx, snapshotFolder, n.String(), func(dir string) error {
			digest, err := verifySnapshot(filepath.Join(dir, n.String()), n, c.services)
			if want := (snapshot.Evidence{Hash: digest, Version: n.Seqno}); err == nil &&
				c.evidence[n.Evidence] != want {
				err = fmt.Errorf("%w: the ledger does not prove it at %d", ErrRefused, n.Evidence)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", n, err)
		}
		c.verdict.Snapshots = append(c.verdict.Snapshots, n.String())
	}
	return nil
}

// storeFetcher reads a folder of a store as a Source does.
type storeFetcher struct {
	Store
	folder string
}

// Fetch implements Source.
func (s storeFetcher) Fetch(ctx context.Context, o Object, to io.Writer) error {
	in, err := s.Open(ctx, s.folder+"/"+o.Name)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, in)
	return errors.Join(err, in.Close())
}
