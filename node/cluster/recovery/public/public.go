// Package public does public recovery: it reads the public part of the ledger of a lost service, so
// that a new service can go on after it. The members decide later which nodes can read the private
// part.
//
// The files are not trusted. Every entry must have the right seqno, every signed root must be the
// one computed here, and the last signature must be by a node of the service whose certificate the
// operator names. That signature covers every byte before it. Damage is an error that names the
// position, and then nothing was changed on the disk. Only the end of an open file, after its last
// signature, may be missing: no client was ever told that it is committed.
package public

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/prefix"
	"concordat/ledger/reader"
	"concordat/ledger/snapshot"
)

// State is the node's state; *kv.Store is one.
type State interface {
	reader.State
	Rollback(to ledger.Seqno)
}

// Verifier checks the signatures of a signature transaction; *membership.Signatures
// is one.
type Verifier interface {
	VerifyPast(id ledger.TxID, root ledger.Digest, writes ledger.WriteSet) error
}

// Config says what to read, and how to check it.
type Config struct {
	// Dir is the ledger directory. Archives are further ones, in which only committed files count.
	Dir      string
	Archives []string
	FS       chunk.FS // nil: the operating system's
	NoSync   bool
	// GapsThrough is that of chunk.Options.
	GapsThrough ledger.Seqno
	// Start is where the ledger goes on after the snapshot that is in the state already; zero for
	// none. Witness is what the ledger must say about that snapshot.
	Start   prefix.Origin
	Witness snapshot.ExpectedEvidence
	State   State
	// Service is the certificate that the operator named. Verifier checks signatures with it.
	Service  *x509.Certificate
	Verifier Verifier
	// ServiceCert returns the service's certificate in the state, as PEM, "" for none.
	ServiceCert func() string
	ChunkSize   uint64
	Log         *slog.Logger
	Now         func() time.Time
	// OnProgress, if set, is called now and then with the last seqno that was read.
	OnProgress func(done, target ledger.Seqno)
	// Ready, if set, is the last check. It sees the state at the last signature. If it returns an
	// error, the files stay as they were.
	Ready func() error
}

// Result says where a ledger ends, and how the new service goes on.
type Result struct {
	// Origin is the last signature; its View is the first one of the new service.
	Origin prefix.Origin
	// Root is the root that the last signature signs, over everything before it.
	Root ledger.Digest
	// Files writes the entries after Origin, into files that are marked until the service opens.
	Files *chunk.Writer
	// Dropped is what followed the last signature.
	Dropped Dropped
}

// Dropped is the end of a ledger that no signature covers.
type Dropped struct {
	Entries uint64
	Torn    *chunk.Error // the first bytes that are no entry, nil if there are none
}

// ErrUnusable is returned for a ledger that cannot be recovered as it is. Nothing was
// changed on the disk.
var ErrUnusable = errors.New("this ledger cannot be recovered as it is")

func unusableError(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrUnusable, fmt.Errorf(format, args...))
}

// Recover reads the public part of the ledger into the state, and prepares the files for the new
// service.
func Recover(ctx context.Context, c Config) (*Result, error) {
	r := &ledgerReplay{Config: c}
	if err := r.openLedger(); err != nil {
		return nil, err
	}
	if err := r.replayEntries(ctx); err != nil {
		return nil, err
	}
	if err := r.verifyEnd(); err != nil {
		return nil, err
	}
	return r.truncateAndReopen()
}

// ledgerReplay is one pass over the files.
type ledgerReplay struct {
	Config
	dir        *chunk.Dir
	check      *prefix.Prefix
	into       reader.Applier
	signed     prefix.VerifiedEntry // the last signature
	witnessErr error                // why the ledger does not prove the snapshot, nil if it does
	applyErr   error                // why the state cannot be written, nil if it can
	lastLogged time.Time

	tail       string // the file that may lack its end, "" if all files are complete
	signedFile string // the file with the last signature, and where that ends
	signedEnd  int64
	tornAt     *chunk.Error // where the ledger ends, if that is within an entry
}

func (r *ledgerReplay) openLedger() (err error) {
	o := chunk.DirOptions{}
	if r.FS != nil {
		o.FS = r.FS
	}
	if r.dir, err = o.Open(append([]string{r.Dir}, r.Archives...)...); err != nil {
		return unusableError("%w: name the folder that holds it as ledger.directory", err)
	}
	for _, bad := range r.dir.Damaged() {
		if r.mayHaveCommitted(bad) {
			return unusableError("%w: restore this file from another copy of the ledger", bad)
		}
	}
	if list := r.dir.Chunks(); len(list) > 0 && !list[len(list)-1].Committed {
		r.tail = list[len(list)-1].Path
	}
	after := r.Start.Last.Seqno
	switch first := r.dir.First(); {
	case r.dir.Last() == 0:
		return unusableError("%s holds no ledger: name the folder that does as ledger.directory",
			r.Dir)
	case r.dir.Last() < after:
		return unusableError("the snapshot is of %d, and the ledger in %s ends at %d: bring the files up to there and after it, or an older snapshot", after, r.Dir, r.dir.Last())
	case first > after+1:
		return unusableError("the ledger in %s begins with %d: bring the files from %d on, or a newer snapshot; `concordat backup restore` has both for an archive", r.Dir, first, after+1)
	}
	// Views are taken from the entries. That is safe, because nothing is used before a signed root
	// covers it.
	r.check, r.into.State = prefix.New(r.Start, nil, 0, nil), r.State
	r.check.AllowPublicOnlyThrough(r.dir.Last())
	return nil
}

// VerifySnapshotEvidence checks that a recovery of this ledger may start from a snapshot. The
// caller has verified the snapshot's receipt. The ledger must have the transaction that proves the
// snapshot, and a signature after it. Damage between the two is no error here: the replay finds it.
func VerifySnapshotEvidence(d *chunk.Dir, name snapshot.Name, s *snapshot.Snapshot) error {
	raw, err := d.ReadEntry(name.Evidence)
	if errors.Is(err, chunk.ErrNotFound) {
		return fmt.Errorf("the ledger here does not have the transaction at %d, which proves it: bring the files up to there, or another snapshot", name.Evidence)
	}
	if err == nil {
		err = s.VerifyEvidenceEntry(name, raw)
	}
	if err != nil {
		return err
	}
	if !hasSignatureAfter(d, name.Evidence) {
		return fmt.Errorf("the ledger has no signature after %d, where it is proven", name.Evidence)
	}
	return nil
}

// hasSignatureAfter reports whether a signature follows a seqno, or damage, which the replay
// checks. In the newest file, if that is open, a bad entry counts as the end of the ledger.
func hasSignatureAfter(d *chunk.Dir, at ledger.Seqno) bool {
	err := d.WalkParsed(at+1, func(e *ledger.Entry, _ chunk.Item) error {
		if prefix.IsSignature(e) {
			return errSigned
		}
		return nil
	})
	if bad := (*chunk.Error)(nil); errors.As(err, &bad) {
		list := d.Chunks()
		tail := list[len(list)-1]
		return tail.Committed || bad.File != tail.Path
	}
	return err != nil
}

var errSigned = errors.New("a signature is here")

// mayHaveCommitted reports whether a file that cannot be read may have committed entries. An open
// file without any entry has none. Those before the snapshot do not count: they are not read.
func (r *ledgerReplay) mayHaveCommitted(bad *chunk.Error) bool {
	n, _ := chunk.ParseName(filepath.Base(bad.File))
	return !errors.Is(bad.Err, chunk.ErrTorn) && (!n.Committed || n.Last > r.Start.Last.Seqno)
}

func (r *ledgerReplay) replayEntries(ctx context.Context) error {
	from := reader.DirSource(r.dir, r.Start.Last.Seqno+1)
	err := reader.Read(ctx, from, nil, func(e *reader.Entry) error {
		if err := r.applyEntry(e); err != nil {
			return &chunk.Error{File: e.File, Offset: e.Offset, Err: err}
		}
		if r.check.Mark().Last.Seqno == e.Seqno {
			r.signedFile, r.signedEnd = e.File, e.Offset+int64(len(e.Raw))
		}
		return nil
	})
	var bad *chunk.Error
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case r.applyErr != nil:
		return r.applyErr // the ledger is not the reason
	case errors.Is(err, chunk.ErrGap) && r.dir.Torn() != nil:
		err = errors.Join(r.dir.Torn(), err) // names the file that ends too early
	case errors.As(err, &bad) && r.isTornTail(bad):
		r.tornAt = bad
		return nil
	}
	if first, last := r.gapBefore(bad); first > 0 {
		return unusableError("%w: restore the files with the entries from %d to %d from another copy of the ledger", err, first, last)
	}
	if other := r.otherSuspectFile(bad); other != "" {
		return unusableError("%w: restore this file from another copy of the ledger, and %s, whose last entry is under the same root", err, other)
	}
	return unusableError("%w: restore this file from another copy of the ledger", err)
}

// gapBefore returns the entries that are missing before a file, zeros for any other error.
func (r *ledgerReplay) gapBefore(bad *chunk.Error) (first, last ledger.Seqno) {
	if bad == nil || !errors.Is(bad, chunk.ErrGap) {
		return 0, 0
	}
	files := r.dir.Chunks()
	for i := 1; i < len(files); i++ {
		if files[i].Path == bad.File && files[i-1].Last+1 < files[i].First {
			return files[i-1].Last + 1, files[i].First - 1
		}
	}
	return 0, 0
}

// otherSuspectFile returns a second file that may have the damage after a wrong root. A signature's
// own bytes are covered only by the next root. So it is the file with the signature before the
// wrong root, or "" if that is the same file.
func (r *ledgerReplay) otherSuspectFile(bad *chunk.Error) string {
	forged := (*prefix.ForgedError)(nil)
	if bad == nil || r.signedFile == bad.File || !errors.As(bad, &forged) || !forged.Root {
		return ""
	}
	return r.signedFile
}

// applyEntry checks one entry and applies it to the state.
func (r *ledgerReplay) applyEntry(next *reader.Entry) error {
	e, err := next.Parsed()
	if err == nil && next.File == r.tail {
		err = r.verifySignatureEntry(e)
	}
	if err != nil {
		return err
	}
	if e.Seqno == r.Witness.At {
		// verifyEnd returns it, once a signature covers the entry
		r.witnessErr = r.Witness.CheckEntry(e)
	}
	c, err := r.check.VerifyPrepared(next.Prepared)
	if err != nil {
		return err
	}
	if c.Signature {
		r.signed = c
	}
	r.reportProgress(e.Seqno)
	r.applyErr = r.into.Apply(&c)
	return r.applyErr
}

// progressLogInterval is the time between two lines of the log.
const progressLogInterval = 2 * time.Second

func (r *ledgerReplay) reportProgress(done ledger.Seqno) {
	if done%1024 != 0 {
		return
	}
	if r.OnProgress != nil {
		r.OnProgress(done, r.dir.Last())
	}
	if now := r.Now(); now.Sub(r.lastLogged) > progressLogInterval {
		if !r.lastLogged.IsZero() {
			r.Log.Info("recovery: reading the public ledger", "seqno", done, "of", r.dir.Last())
		}
		r.lastLogged = now
	}
}

// verifyEnd checks that the ledger up to the last signature is whole, and by the service that the
// operator named.
func (r *ledgerReplay) verifyEnd() error {
	last := r.check.Mark().Last
	committed := r.lastCommitted()
	switch {
	case last.IsZero():
		return unusableError("the ledger in %s holds no signature, so nothing in it was ever committed: start a new service", r.Dir)
	case r.signed.Entry == nil:
		return unusableError("no signature follows the snapshot at %d: bring the files after it, or an older snapshot", r.Start.Last.Seqno)
	case last.Seqno < r.Witness.At:
		return unusableError("the ledger is signed up to %v, and the snapshot at %d is proven at %d: bring the files up to there, or an older snapshot", last, r.Start.Last.Seqno, r.Witness.At)
	case r.witnessErr != nil:
		return unusableError("the state began with a snapshot at %d that the ledger does not know: %w: take it out of the folder of snapshots", r.Start.Last.Seqno, r.witnessErr)
	case committed > last.Seqno:
		return unusableError("%s says that entries up to %d are committed, and the last signature is %v: restore this file from another copy of the ledger", r.Dir, committed, last)
	}
	if torn := r.tornEnd(); torn != nil && r.tornAt == nil && !r.isTornTail(torn) {
		return unusableError("%w: what follows there was signed, so this is damage: restore this file from another copy of the ledger", torn)
	}
	cert, err := keys.ParseCertPEM([]byte(r.ServiceCert()))
	if err != nil {
		return unusableError("the ledger names no service: %w", err)
	}
	if keys.CertKeyID(cert) != keys.CertKeyID(r.Service) {
		return unusableError("the ledger is that of another service than the certificate in command.recover.previous_service_identity_file: if it was recovered already and a node of it runs, join that with command.type Join; else name the certificate of the service that wrote it")
	}
	err = r.verifySignatureEntry(r.signed.Entry)
	if err == nil {
		err = r.Verifier.VerifyPast(last, r.signed.Root, r.signed.Writes)
	}
	if err != nil {
		return unusableError("%w: use another copy of the ledger", err)
	}
	return nil
}

// lastCommitted returns the last seqno that is committed according to the names of the files.
func (r *ledgerReplay) lastCommitted() (last ledger.Seqno) {
	for _, i := range r.dir.Chunks() {
		if i.Committed {
			last = i.Last
		}
	}
	return last
}

// tornEnd returns where the ledger ends, if that is within an entry. Only the newest file counts.
// An earlier one that the next file follows without a gap has all its entries, and after them a
// part of its table.
func (r *ledgerReplay) tornEnd() *chunk.Error {
	if r.tornAt != nil {
		return r.tornAt
	}
	list := r.dir.Chunks()
	return list[len(list)-1].Torn
}

func (r *ledgerReplay) truncateAndReopen() (*Result, error) {
	o := r.check.Origin()
	o.View = o.Last.View + 2
	res := &Result{Root: r.signed.Root}
	res.Dropped.Entries, res.Dropped.Torn = r.check.Last().Seqno-o.Last.Seqno, r.tornEnd()
	r.State.Rollback(o.Last.Seqno)
	if err := r.State.Flush(); err != nil {
		return nil, err
	}
	if r.Ready != nil {
		if err := r.Ready(); err != nil {
			return nil, err
		}
	}
	var err error
	res.Files, err = chunk.Recover(r.Dir, o.Last.Seqno,
		chunk.Options{FS: r.FS, NoSync: r.NoSync, Archives: r.Archives, GapsThrough: r.GapsThrough})
	if err != nil {
		return nil, fmt.Errorf("ledger.directory: %w", err)
	}
	res.Origin = o
	return res, nil
}
