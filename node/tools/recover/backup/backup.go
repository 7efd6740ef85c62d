// Package backup copies the committed data of a service to a target while the service runs:
// chunks of the ledger, snapshots, models and the keyring. It verifies each file before it stores
// it.
//
// A backup is a directory or a bucket that looks like a node's folders:
//
//	ledger/ledger_1-10.committed …   every chunk from the first on
//	ledger.tail                      what the service signed after the last chunk
//	snapshots/snapshot_8_9.committed …
//	models/37e7…-9a01….sealed …
//	keyring/keyring_5c1f… …          the only files that a run removes, once they have expired
//	service_cert.pem                 of the service that signed last
//	backup.json                      how far it reaches, and what the next run must know
//	damage.json                      what the last verification found, if any found damage
//	ca_cert.learnt                   the authorities that a job from an export has learnt since
//	backup.lock                      in a directory: empty, and locked during a run
//
// Chunks and snapshots are immutable, so a backup only grows. A run fetches a chunk to a folder of
// this machine, audits it (ledger/audit) as the continuation of the chunks before it, and only then
// stores it. It does the same with the tail, which a longer one replaces. It writes backup.json
// after the files that it names. So a run that is interrupted at any point leaves a backup that is
// whole up to some signature, and the next run continues from there.
// At its end a run reads the newest chunk back, and looks for lost files. Verify checks the content
// of an old backup, and does not trust backup.json.
//
// Neither the source nor the target is trusted, only the certificate of the service.
package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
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
	"concordat/node/client"
)

// ErrRefused: files are not what the service wrote, or are of another ledger than the backup. They
// were not copied.
var ErrRefused = errors.New("refused")

// ErrNotFound: a source or a store does not have the file.
var ErrNotFound = errors.New("not found")

// Names in a backup.
const (
	ledgerFolder   = "ledger"
	snapshotFolder = "snapshots"
	modelFolder    = "models"
	keyringDir     = "keyring"
	manifestName   = "backup.json"
	tailName       = "ledger.tail"
	certName       = "service_cert.pem"
	damageName     = "damage.json"
	damagedFolder  = "damaged"
	waitingName    = "snapshot.waiting"
)

// DataFolders are the folders of a backup or a follower that may have any number of files.
var DataFolders = []string{ledgerFolder, snapshotFolder, modelFolder, keyringDir, damagedFolder}

const (
	// saveAfterBytes is the number of bytes of chunks after which backup.json is written again.
	saveAfterBytes = 64 << 20
	// maxFindings bounds the findings in an error.
	maxFindings = 3
)

// Object is a file of a source or a store.
type Object struct {
	Name string
	Size int64
	// Version changes when an object of a store is written.
	Version string

	node *client.Client // has the file, if the node of a Remote does not
}

// Source provides chunks and snapshots. It is not trusted.
type Source interface {
	KeyringSource
	// Chunk returns the committed chunk that has a seqno, or ErrNotFound.
	Chunk(ctx context.Context, seqno ledger.Seqno) (Object, error)
	// Snapshots returns the committed snapshots, newest first.
	Snapshots(ctx context.Context) ([]Object, error)
	// Snapshot returns one snapshot, also one that Snapshots leaves out, or ErrNotFound.
	Snapshot(ctx context.Context, n snapshot.Name) (Object, error)
	// Report tells the service the backup's last seqno, and that of its newest snapshot, 0 for
	// none.
	Report(ctx context.Context, last, snapshot ledger.Seqno)
	// Models returns the sealed files of models. It may return other files, too.
	Models(ctx context.Context) ([]Object, error)
	// Fetch writes the content of a file that one of the above returned.
	Fetch(ctx context.Context, o Object, to io.Writer) error
	// LastSeqno returns the last seqno that can be fetched, 0 if unknown.
	LastSeqno(ctx context.Context) ledger.Seqno
	// EndChunk ends the chunk that still grows if the source allows that, and returns once it is
	// committed. Archives use only the chunks of a backup.
	EndChunk(ctx context.Context)
	// TailAfter describes what the service signed after a transaction.
	TailAfter(ctx context.Context, after ledger.Seqno) (Tail, error)
	// CopyEntries writes the entries from first to last, back to back.
	CopyEntries(ctx context.Context, first, last ledger.Seqno, to io.Writer) error
}

// Store holds a backup. Names use slashes.
type Store interface {
	// Claim makes the caller the only run until it calls release. If there is another, Claim or a
	// later write returns ErrBusy, and that write has changed nothing.
	Claim(ctx context.Context) (release func(), err error)
	// Put stores a file of this machine, whole or not at all. The file is durable when Put returns.
	// An existing object with the same content is left alone, and one with other content is an
	// error.
	Put(ctx context.Context, name, file string) error
	// Overwrite is Put, but takes the place of an existing object, whole or not at all.
	Overwrite(ctx context.Context, name, file string) error
	// Replace stores a small object, and may overwrite an existing one.
	Replace(ctx context.Context, name string, content []byte) error
	// Remove removes an object with all its versions, durably. One that is missing is no error.
	Remove(ctx context.Context, name string) error
	// Open reads an object, or returns ErrNotFound.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns the objects of a folder, without the folder in their names, in any order.
	List(ctx context.Context, folder string) ([]Object, error)
}

// Progress tells how far a run is.
type Progress struct {
	Seqno, Target ledger.Seqno // Target is 0 if unknown
	Bytes         int64
	Chunks        int
}

// Job is one run of a backup.
type Job struct {
	From Source
	To   Store
	// Staging is a folder of this machine with enough space for the largest chunk or snapshot. The
	// run owns the files in it.
	Staging string
	// ServiceCert is the PEM certificate of the service as it is now, or of its authority.
	ServiceCert []byte
	// NodeSignatures accepts a ledger whose last signature is only by a node of the service, as CCF
	// before 6 wrote it.
	NodeSignatures bool
	OnProgress     func(Progress)
	// OnBusy, unless nil, is called if the run has to wait for another one.
	OnBusy func()
}

// Result tells what a run did.
type Result struct {
	Last ledger.TxID // of the backup as it is now
	Root ledger.Digest
	// ChunksEnd is the last seqno of its chunks. The tail has those after it.
	ChunksEnd ledger.Seqno
	Chunks    int // copied in this run
	Bytes     int64
	Snapshot  string   // copied in this run
	Models    []string // likewise
	// Waiting is the newest snapshot, if the backup does not have it with its evidence yet.
	Waiting string
	// Newest is the newest snapshot in the backup, zero if it has none. Missed is a newer one that
	// its chunks prove, and that the source does not have.
	Newest snapshot.Name
	Missed string
	Lag    Lag
	// Keyring is nil if the ledger needs none, or the run has failed before it.
	Keyring *KeyringUpdate
	// Warnings tell of a tail that the run could not continue, and of the keyring.
	Warnings []string
}

// Run copies everything new. Files copied before an error stay.
func (j *Job) Run(ctx context.Context) (result *Result, err error) {
	err = j.asOnlyWriter(ctx, func() (err error) {
		result, err = j.run(ctx)
		return err
	})
	return result, err
}

func (j *Job) run(ctx context.Context) (*Result, error) {
	m, err := j.loadOrRebuildManifest(ctx)
	if err != nil {
		return nil, err
	}
	resolved := *j
	if resolved.ServiceCert, err = j.resolveService(ctx, m.Point); err != nil {
		return nil, err
	}
	r := &jobRun{
		Job: &resolved, verified: m.Point, services: m.Services, models: m.Models,
		chunkBytes: m.ChunkBytes, snapshots: m.snapshotState, mark: m.Tail, keyringMark: m.Keyring,
	}
	if m.Point == nil {
		r.keyringMark = new(keyringMark)
	}
	if err := r.copyLedger(ctx); err != nil {
		return &r.result, err
	}
	end := r.endPoint()
	if end == nil {
		return nil, cmp.Or(r.result.Lag.CopyErr, fmt.Errorf(
			"a signature after the first entry of the ledger is %w: copy from a node that has the whole ledger", ErrNotFound))
	}
	err = r.trustAnchor().verifyPoint(end)
	if err == nil && r.verified != nil {
		err = r.verifyStoredEnd(ctx)
	}
	if err == nil {
		err = r.saveCert(ctx)
	}
	if err == nil {
		r.damage, err = r.loadKnownDamage(ctx)
	}
	if err != nil {
		return &r.result, err
	}
	err = r.copyKeyring(ctx)
	if r.verified != nil { // a snapshot ends a chunk
		err = errors.Join(err, cmp.Or(damageError(r.damage), r.checkChunksPresent(ctx)),
			r.copySnapshots(ctx))
	}
	err = errors.Join(err, r.copyModels(ctx))
	r.result.Last, r.result.Root, r.result.ChunksEnd = end.Last, end.Root, seqnoOf(r.verified)
	r.From.Report(ctx, end.Last.Seqno, r.result.Newest.Seqno)
	r.measureLag(ctx)
	return &r.result, err
}

func (j *Job) trustAnchor() trustAnchor { return trustAnchor{j.ServiceCert, j.NodeSignatures} }

// jobRun is the state of a running Job.
type jobRun struct {
	*Job
	verified     *audit.Point // up to here the chunks of the store are known to be good
	tail         *stagedTail  // continues them in the store; nil for none
	mark         tailMark     // as in the manifest
	isUnsaved    bool         // backup.json lacks a chunk or the mark
	unsavedBytes int64
	// services wrote the ledger, one after the other.
	services    []string
	models      []string      // as in the manifest
	chunkBytes  int64         // likewise
	snapshots   snapshotState // likewise
	keyringMark *keyringMark  // likewise
	damage      []Damage      // that a verification found
	target      ledger.Seqno
	result      Result
}

// copyLedger copies the new chunks, and then the tail.
func (r *jobRun) copyLedger(ctx context.Context) error {
	if r.verified == nil {
		if err := r.adoptFirstTail(ctx); err != nil {
			return err
		}
	}
	r.From.EndChunk(ctx)
	r.target = r.From.LastSeqno(ctx)
	for _, step := range []func(context.Context) error{r.copyChunks, r.copyTail} {
		if err := errors.Join(step(ctx), r.saveProgress(context.WithoutCancel(ctx))); err != nil {
			return err
		}
	}
	return nil
}

// endPoint returns where the backup ends, nil if it is empty.
func (r *jobRun) endPoint() *audit.Point {
	if r.tail != nil {
		return r.tail.point
	}
	return r.verified
}

func (r *jobRun) copyChunks(ctx context.Context) error {
	for ctx.Err() == nil {
		next := seqnoOf(r.verified) + 1
		o, err := r.From.Chunk(ctx, next)
		if errors.Is(err, ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := r.copyChunk(ctx, o, next); err != nil {
			return fmt.Errorf("%s: %w", o.Name, err)
		}
	}
	return ctx.Err()
}

func (r *jobRun) copyChunk(ctx context.Context, o Object, next ledger.Seqno) error {
	n, ok := chunk.ParseName(o.Name)
	if !ok || !n.Committed || n.Recovery || n.Ignored {
		return fmt.Errorf("%w: it is no committed chunk", ErrRefused)
	}
	if n.First != next && r.verified != nil {
		return fmt.Errorf("%w: it begins at %d, but the backup continues at %d: the backup is of another ledger", ErrRefused, n.First, next)
	}
	dir, err := os.MkdirTemp(r.Staging, "chunk-")
	if err != nil {
		return fmt.Errorf("a folder for temporary files: %w", err)
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, n.String())
	size, err := fetchToFile(ctx, r.From, o, file)
	if err != nil {
		return err
	}
	audited, at, err := auditFile(file,
		audit.Options{Resume: r.verified, Partial: r.verified == nil && dirStartsLedger(dir)},
		r.mark.lastID().Seqno)
	if bad, ok := errors.AsType[findingsError](err); ok {
		err = fmt.Errorf("%w: it does not continue the chunks before it, and was not copied: %w",
			ErrRefused, bad)
	}
	if err == nil && r.verified != nil && r.trustAnchor().verifyPoint(r.verified) == nil {
		// else anybody could end a good backup with a made-up chunk
		err = r.trustAnchor().verifyPoint(at)
	}
	if err == nil {
		err = r.checkCoversTail(ctx, audited)
	}
	if err != nil {
		return err
	}
	if err := r.To.Put(ctx, ledgerFolder+"/"+n.String(), file); err != nil {
		return err
	}
	if r.verified == nil || r.chunkBytes > 0 {
		r.chunkBytes += size
	}
	r.verified, r.services = at, appendService(r.services, audited.service)
	r.snapshots.addEvidence(audited.evidence)
	if audited.keyringRecord.ID != "" {
		r.keyringMark = &keyringMark{audited.keyringRecord}
	}
	r.result.Chunks++
	r.result.Bytes += size
	r.unsavedBytes, r.isUnsaved = r.unsavedBytes+size, true
	if r.OnProgress != nil {
		r.OnProgress(Progress{
			Seqno: at.Last.Seqno, Target: max(r.target, at.Last.Seqno), Bytes: r.result.Bytes,
			Chunks: r.result.Chunks,
		})
	}
	if r.unsavedBytes >= saveAfterBytes {
		return r.saveProgress(ctx)
	}
	return nil
}

// fetchToFile copies a file to this machine.
func fetchToFile(ctx context.Context, from objectFetcher, o Object, file string) (int64, error) {
	out, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return 0, err
	}
	err = from.Fetch(ctx, o, out)
	size, seekErr := out.Seek(0, io.SeekEnd)
	return size, errors.Join(err, seekErr, out.Close())
}

// saveProgress writes the certificate and backup.json, if the backup has grown.
func (r *jobRun) saveProgress(ctx context.Context) error {
	if !r.isUnsaved || r.verified == nil {
		return nil
	}
	if r.tail == nil { // the certificate of a tail comes after the backup.json that names it
		if err := r.saveCert(ctx); err != nil {
			return err
		}
	}
	if err := r.saveManifest(ctx); err != nil {
		return err
	}
	r.isUnsaved, r.unsavedBytes = false, 0
	return nil
}

// saveCert writes service_cert.pem, unless it is right.
func (r *jobRun) saveCert(ctx context.Context) error {
	cert := r.endPoint().ServiceCert()
	stored, err := readSmallObject(ctx, r.To, certName)
	if err == nil && bytes.Equal(stored, cert) {
		return nil
	}
	return r.To.Replace(ctx, certName, cert)
}

// saveManifest writes backup.json, which a backup has from its first chunk on.
func (r *jobRun) saveManifest(ctx context.Context) error {
	if r.verified == nil {
		return nil
	}
	m := backupManifest{
		Point: r.verified, Services: r.services, Models: r.models, ChunkBytes: r.chunkBytes,
		snapshotState: r.snapshots, Keyring: r.keyringMark,
	}
	if r.mark.lastID().Seqno > r.verified.Last.Seqno {
		m.Tail = r.mark
	}
	return m.save(ctx, r.To)
}

// verifyStoredEnd checks whether the store has the newest chunk, and whether the service signed it,
// and so everything before it. Until then the run has only the unverified claim of backup.json.
func (r *jobRun) verifyStoredEnd(ctx context.Context) error {
	list, err := listChunks(ctx, r.To)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(list, func(n chunk.Name) bool { return n.Last == r.verified.Last.Seqno })
	if i < 0 {
		return fmt.Errorf("%w: %s names a ledger up to %s, but the chunk that ends there is missing: %s", ErrRefused, manifestName, r.verified.Last, repairAdvice)
	}
	anchor := r.trustAnchor()
	if r.tail != nil { // its signature covers the root, and it may be of a later service
		anchor.service = r.verified.ServiceCert()
	}
	end, err := fetchAndVerifyEnd(ctx, storeFetcher{r.To, ledgerFolder}, list[i], r.Staging, anchor)
	r.result.Lag.Newest = end.signedAt
	if err == nil && end.root != r.verified.Root {
		err = fmt.Errorf("%w: %s and %s are of different ledgers", ErrRefused, manifestName, list[i])
	}
	if errors.Is(err, ErrRefused) {
		err = fmt.Errorf("%w: %s", err, repairAdvice)
	}
	return err
}

// fetchAndVerifyEnd fetches a chunk, and audits it with verifyChunkEnd.
func fetchAndVerifyEnd(ctx context.Context, from objectFetcher, n chunk.Name, staging string,
	anchor trustAnchor) (end chunkEnd, err error) {
	dir, err := os.MkdirTemp(staging, "newest-")
	if err != nil {
		return end, fmt.Errorf("a folder for temporary files: %w", err)
	}
	defer os.RemoveAll(dir)
	if _, err = fetchToFile(ctx, from, Object{Name: n.String()},
		filepath.Join(dir, n.String())); err == nil {
		end, err = anchor.verifyChunkEnd(dir)
	}
	if err != nil {
		return end, fmt.Errorf("%s: %w", n, err)
	}
	return end, nil
}

// appendService adds the certificate of a service to the list, if it is new.
func appendService(list []string, cert string) []string {
	if len(list) == 0 || list[len(list)-1] != cert {
		return append(list, cert)
	}
	return list
}

func hashReader(in io.Reader) (sum [sha256.Size]byte, size int64, err error) {
	h := sha256.New()
	size, err = io.Copy(h, in)
	h.Sum(sum[:0])
	return sum, size, err
}

// objectFetcher is the part of a Source that returns content.
type objectFetcher interface {
	Fetch(ctx context.Context, o Object, to io.Writer) error
}
