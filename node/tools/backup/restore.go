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
	return c.all(ctx, nil)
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
		return nil, fmt.Errorf("%w: %s", ErrRefused, findings(r))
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
	if err := fits(ctx, c.From, to); err != nil {
		return nil, err
	}
	d := Dir(to)
	v, err := c.all(ctx, func(name, file string) error { return d.Put(ctx, name, file) })
	if err != nil {
		return nil, err
	}
	if err := d.Replace(ctx, certName, v.Service); err != nil {
		return nil, err
	}
	return v, os.RemoveAll(d.path(Incoming))
}

// fits refuses to mix a restored ledger with another one.
func fits(ctx context.Context, from Store, to string) error {
	for _, folder := range []string{ledgerFolder, snapshotFolder} {
		there, err := Dir(to).List(ctx, folder)
		if err != nil || len(there) == 0 {
			if err != nil {
				return err
			}
			continue
		}
		list, err := from.List(ctx, folder)
		if err != nil {
			return err
		}
		for _, o := range there {
			if !slices.ContainsFunc(list, func(x Object) bool { return x.Name == o.Name }) {
				return fmt.Errorf("%s holds %s, which is not of this backup: restore into an empty folder", filepath.Join(to, folder), o.Name)
			}
		}
	}
	return nil
}

// pass is the state of a running Check.
type pass struct {
	*Check
	promised *audit.Point // by backup.json
	// takes each good file; nil if files are only checked
	keep     func(name, file string) error
	evidence map[ledger.Seqno]snapshot.Evidence // the ledger's evidence of the backup's snapshots
	at       *audit.Point
	services []string
	verdict  Verdict
}

// all audits the chunks in order, and then snapshots and models. It passes good files to keep.
func (c *Check) all(ctx context.Context, keep func(name, file string) error) (*Verdict, error) {
	m, err := load(ctx, c.From)
	if err != nil {
		return nil, err
	}
	if m.Point == nil {
		return nil, fmt.Errorf("there is no backup here: %s %w", manifestName, ErrNotFound)
	}
	chunks, err := listed(ctx, c.From)
	if err != nil {
		return nil, err
	}
	snapshots, err := listedSnapshots(ctx, c.From)
	if err != nil {
		return nil, err
	}
	p := &pass{
		Check: c, promised: m.Point, keep: keep, evidence: map[ledger.Seqno]snapshot.Evidence{},
	}
	for _, n := range snapshots {
		p.evidence[n.Evidence] = snapshot.Evidence{}
	}
	for i, n := range chunks {
		if err := p.chunk(ctx, n, i == len(chunks)-1); err != nil {
			return nil, err
		}
	}
	if len(chunks) == 0 {
		return nil, complete(nil, m.Point)
	}
	v := &p.verdict
	v.Last, v.Root, v.Service = p.at.Last, p.at.Root, p.at.ServiceCert()
	if err := p.snapshots(ctx, snapshots); err != nil {
		return v, err
	}
	return v, p.models(ctx, m.Models)
}

// chunk audits the next chunk.
func (p *pass) chunk(ctx context.Context, n chunk.Name, last bool) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	err := p.one(ctx, ledgerFolder, n.String(), func(dir string) error {
		next, err := check(dir, p.at)
		if err == nil && last {
			err = p.end(next)
		}
		if err == nil {
			err = p.look(dir, n)
		}
		if err == nil {
			p.at = next
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", n, err)
	}
	v := &p.verdict
	p.services = served(p.services, p.at)
	v.Chunks++
	v.Entries = p.at.Last.Seqno
	if p.OnProgress != nil {
		p.OnProgress(Progress{
			Seqno: p.at.Last.Seqno, Target: p.promised.Last.Seqno, Bytes: v.Bytes, Chunks: v.Chunks,
		})
	}
	return nil
}

// end checks that the last chunk is where the backup should end, and that the service signed it.
// Until then nothing shows whose ledger this is.
func (p *pass) end(at *audit.Point) error {
	if err := complete(at, p.promised); err != nil {
		return err
	}
	if p.AtLeast.Seqno > at.Last.Seqno {
		return fmt.Errorf("%w: transaction %s is known to be committed, and the backup ends at %s: it was taken back to an older state, or the transaction came later", ErrRefused, p.AtLeast, at.Last)
	}
	return trust{p.ServiceCert, p.NodeSignatures}.holds(at)
}

// look reads the evidence of the backup's snapshots from the entries of a chunk, and looks for the
// transaction that must be there.
func (p *pass) look(dir string, n chunk.Name) error {
	if id := p.AtLeast; n.First <= id.Seqno && id.Seqno <= n.Last {
		e, err := entry(dir, id.Seqno)
		if err != nil {
			return err
		}
		if e.ID() != id {
			return fmt.Errorf("%w: transaction %s is known to be committed, and the backup has %s in its place", ErrRefused, id, e.ID())
		}
	}
	for at := range p.evidence {
		if at < n.First || at > n.Last {
			continue
		}
		e, err := entry(dir, at)
		if err != nil {
			return err
		}
		if row, ok := e.Public.Writes.Single(snapshot.EvidenceTable); ok {
			if p.evidence[at], err = snapshot.ParseEvidence(row); err != nil {
				return fmt.Errorf("%w: entry %d: %w", ErrRefused, at, err)
			}
		}
	}
	return nil
}

// one fetches a file, checks it, and passes it to keep.
func (p *pass) one(ctx context.Context, folder, name string, good func(dir string) error) error {
	dir, err := os.MkdirTemp(p.Staging, "check-")
	if err != nil {
		return fmt.Errorf("a folder for temporary files: %w", err)
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, name)
	size, err := p.fetch(ctx, folder, name, file)
	if err != nil {
		return err
	}
	p.verdict.Bytes += size
	if err := good(dir); err != nil || p.keep == nil {
		return err
	}
	return p.keep(folder+"/"+name, file)
}

// fetch copies a file to this machine. If the file is on this machine already, a check alone needs
// no copy. A file to keep is always copied first, so that it cannot change after the check.
func (p *pass) fetch(ctx context.Context, folder, name, file string) (int64, error) {
	if d, ok := p.From.(Dir); ok && p.keep == nil &&
		os.Link(filepath.Join(d.path(folder), name), file) == nil {
		info, err := os.Stat(file)
		if err != nil {
			return 0, err
		}
		return info.Size(), nil
	}
	return fetch(ctx, stored{p.From, folder}, Object{Name: name}, file)
}

// listed returns the chunks of a backup in order. It includes those that an interrupted run stored.
func listed(ctx context.Context, from Store) ([]chunk.Name, error) {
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

// complete compares the result with the promise of backup.json.
func complete(at, promised *audit.Point) error {
	switch {
	case at == nil:
		return fmt.Errorf("%w: %s names a ledger up to %s, but there are no chunks here",
			ErrRefused,
			manifestName, promised.Last)
	case at.Last.Seqno < promised.Last.Seqno:
		return fmt.Errorf("%w: %s names a ledger up to %s, but the chunks here end at %s: the last ones are missing", ErrRefused, manifestName, promised.Last, at.Last)
	case at.Last == promised.Last && at.Root != promised.Root:
		return fmt.Errorf("%w: %s and the chunks are of different ledgers",
			ErrRefused, manifestName)
	}
	return nil
}

// listedSnapshots returns the snapshots of a backup, oldest first.
func listedSnapshots(ctx context.Context, from Store) ([]snapshot.Name, error) {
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

// snapshots checks each snapshot by the ledger, which has the digest of every one, and by its own
// receipt, which a node checks when it starts from the snapshot.
func (p *pass) snapshots(ctx context.Context, list []snapshot.Name) error {
	for _, n := range list {
		if n.Evidence > p.at.Last.Seqno {
			return fmt.Errorf("%w: %s is of a part of the ledger that is not in the backup",
				ErrRefused, n)
		}
		err := p.one(ctx, snapshotFolder, n.String(), func(dir string) error {
			digest, err := checkSnapshot(filepath.Join(dir, n.String()), n, p.services)
			if want := (snapshot.Evidence{Hash: digest, Version: n.Seqno}); err == nil &&
				p.evidence[n.Evidence] != want {
				err = fmt.Errorf("%w: the ledger does not prove it at %d", ErrRefused, n.Evidence)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", n, err)
		}
		p.verdict.Snapshots = append(p.verdict.Snapshots, n.String())
	}
	return nil
}

// stored reads a folder of a store as a Source does.
type stored struct {
	Store
	folder string
}

// Fetch implements Source.
func (s stored) Fetch(ctx context.Context, o Object, to io.Writer) error {
	in, err := s.Open(ctx, s.folder+"/"+o.Name)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, in)
	return errors.Join(err, in.Close())
}
