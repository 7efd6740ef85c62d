// replay.go verifies one version of the ledger, with the code of a recovery. It changes no file.

package boot

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/cluster/recovery/public"
	"concordat/node/storage/snapshots"
)

// Folders are where a node has its ledger and snapshots.
type Folders struct {
	Ledger    string
	Archives  []string // read-only ledger directories
	Snapshots []string
	// Own has command.service_certificate_file. It outlasts the loss of the ledger's disk.
	Own string
}

// replay is a version of the ledger that was read. Its caller must close state.
type replay struct {
	files fileSet
	dir   *chunk.Dir
	state *kv.Store
	// service is a certificate of the newest service, nil if the files name none.
	service *x509.Certificate
	// position has a view and a seqno only if err is nil.
	position Position
	// snapshot is the one that the replay began with, without its content; nil for none.
	snapshot *startSnapshot
	// unusableSnapshot is the newest one that is damaged, or that the ledger does not prove.
	unusableSnapshot string
	err              error
}

type startSnapshot struct {
	path, digest string
	seqno        ledger.Seqno
}

var errNoLedger = errors.New("there is no ledger")

// replayFiles reads files up to the last signature of their newest opened service.
func (f *Folders) replayFiles(ctx context.Context, files fileSet, log *slog.Logger) *replay {
	r := &replay{files: files, state: kv.NewMemory()}
	r.state.Start()
	r.err = r.run(ctx, f, log)
	return r
}

func (r *replay) run(ctx context.Context, f *Folders, log *slog.Logger) error {
	if err := r.openFiles(f, r.files); err != nil {
		return err
	}
	c := public.Config{
		Dir: f.Ledger, Archives: f.Archives, State: bootState{r.state}, Log: log, Now: time.Now,
		ServiceCert: func() string { return r.serviceRow().Cert },
	}
	if err := r.loadSnapshot(f, &c); err != nil {
		return err
	}
	row, first := newestService(r.dir)
	if first <= c.Start.Last.Seqno {
		row = r.serviceRow()
	}
	var err error
	if r.service, err = keys.ParseCertPEM([]byte(row.Cert)); err != nil {
		return fmt.Errorf("%s lacks the beginning of its service, and a snapshot after it", f.Ledger)
	}
	service := lineage.FromRow(&row)
	r.position = Position{Recoveries: service.Generation, Service: service.Key}
	c.FS, c.Service = r.files.overlay(f.Ledger), r.service
	c.Verifier = &membership.Signatures{Service: r.service}
	end, err := public.Check(ctx, c)
	if err == nil {
		r.position.View, r.position.Seqno = end.Origin.Last.View, end.Origin.Last.Seqno
	}
	return err
}

// openFiles makes some files the ledger, without those of an unopened successor.
func (r *replay) openFiles(f *Folders, files fileSet) (err error) {
	r.files = files
	o := chunk.DirOptions{FS: files.overlay(f.Ledger)}
	if r.dir, err = o.Open(append([]string{f.Ledger}, f.Archives...)...); err != nil {
		return err
	}
	if r.dir.Empty() {
		return errNoLedger
	}
	if first := unopenedFrom(r.dir); first > 0 && first <= files.lastFirst() {
		return r.openFiles(f, files.before(first))
	}
	return nil
}

func (r *replay) serviceRow() tables.ServiceInfo {
	tx := r.state.Begin()
	defer tx.Release()
	row, _, _ := tables.Service.Get(tx) // one that cannot be read has no certificate
	return row
}

// loadSnapshot begins the state with the newest snapshot that the ledger proves. A join that ended
// before it had that proof left files after a gap. The node never voted with those.
func (r *replay) loadSnapshot(f *Folders, c *public.Config) error {
	paths, _ := snapshots.Find(f.Snapshots, r.dir.Last()) // snapshots only save time
	for _, path := range paths {
		l, err := snapshots.Load(path, 0)
		if err != nil {
			r.unusableSnapshot = cmp.Or(r.unusableSnapshot, path)
			continue
		}
		seqno := l.Origin.Last.Seqno
		if public.VerifySnapshotEvidence(r.dir, l.Name, l.Snapshot) == nil {
			c.Start, c.Witness = l.Origin, l.Snapshot.ExpectedEvidence(l.Name)
			r.snapshot = &startSnapshot{path, l.Snapshot.Digest().Hex(), seqno}
			defer l.Close()
			return l.FillTables(r.state, isBootTable)
		}
		l.Close()
		r.unusableSnapshot = cmp.Or(r.unusableSnapshot, path)
		if r.followsGap(seqno + 1) {
			if err := r.openFiles(f, r.files.before(seqno+1)); err != nil {
				return err
			}
		}
	}
	return nil
}

// followsGap reports whether a file begins at a seqno, and none has the entry before it.
func (r *replay) followsGap(first ledger.Seqno) bool {
	files := r.dir.Chunks()
	i := slices.IndexFunc(files, func(f chunk.Info) bool { return f.First == first })
	return i == 0 || i > 0 && files[i-1].Last+1 < first
}

// isWhole reports whether the files have all entries from the first one on.
func (r *replay) isWhole() bool {
	next := ledger.Seqno(1)
	for _, f := range r.dir.Chunks() {
		if f.First != next {
			return false
		}
		next = f.Last + 1
	}
	return true
}

// isBootTable reports whether a boot reads a table. The others need no memory.
func isBootTable(name string) bool {
	return strings.HasPrefix(name, "public:ccf.gov.nodes.") ||
		strings.HasPrefix(name, "public:ccf.gov.service.") || name == tables.AuthorityTable ||
		name == tables.HistoricalSecretTable || name == tables.SnapshotEvidenceTable ||
		name == tables.FoundingAttemptTable
}

// bootState is a state that keeps only the tables that a boot reads.
type bootState struct{ *kv.Store }

// Apply implements public.State.
func (s bootState) Apply(id ledger.TxID, all ledger.WriteSet) {
	var kept ledger.WriteSet
	for _, m := range all {
		if isBootTable(m.Name) {
			kept = append(kept, m)
		}
	}
	s.Store.Apply(id, kept)
}
