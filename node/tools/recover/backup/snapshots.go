// snapshots.go gets a recent snapshot into a backup.
//
// A snapshot ends a chunk, so its evidence is in the next one, which often grows until the next
// snapshot. Nodes name only their newest snapshot. So a run takes the names of older ones from the
// evidence in its chunks. If the nodes keep no older one, it stores the newest aside, for the run
// that gets its evidence in a chunk. Until then a restore takes it from there, if the tail proves
// it.

package backup

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
)

const (
	// maxEvidence is the number of the ledger's last snapshots that a run asks for.
	maxEvidence = 4
	// reportTimeout bounds the report to a node, which a run does not need.
	reportTimeout = 10 * time.Second
)

// snapshotState is what backup.json has about snapshots, by the names of their files.
type snapshotState struct {
	// Snapshot is the newest one in the backup.
	Snapshot string `json:"snapshot,omitempty"`
	// Evidence has the last ones that the chunks prove, oldest first.
	Evidence []string `json:"snapshot_evidence,omitempty"`
	// Waiting is the one in the object waitingName.
	Waiting string `json:"snapshot_waiting,omitempty"`
}

func (s *snapshotState) addEvidence(list []snapshot.ExpectedEvidence) {
	for _, e := range list {
		n := snapshot.Name{Seqno: e.Version, Evidence: e.At, Committed: true}
		s.Evidence = append(s.Evidence, n.String())
	}
	s.Evidence = s.Evidence[max(0, len(s.Evidence)-maxEvidence):]
}

// newestProven returns the newest snapshot that the chunks prove, zero for none.
func (s *snapshotState) newestProven() (n snapshot.Name) {
	if len(s.Evidence) > 0 {
		n, _ = snapshot.ParseName(s.Evidence[len(s.Evidence)-1])
	}
	return n
}

// newestSnapshot returns the newest stored snapshot that is not known to be damaged, zero for none.
func newestSnapshot(ctx context.Context, from Store, known []Damage) (n snapshot.Name, err error) {
	list, err := from.List(ctx, snapshotFolder)
	list = withoutDamaged(list, snapshotFolder, known)
	if names := parseSnapshotNames(namesIn(snapshotFolder, list)); len(names) > 0 {
		n = names[0]
	}
	return n, err
}

// copySnapshots brings the backup's snapshots up to date.
func (r *jobRun) copySnapshots(ctx context.Context) (err error) {
	if r.result.Newest, err = newestSnapshot(ctx, r.To, r.damage); err != nil {
		return err
	}
	list, err := r.listSnapshots(ctx)
	if err != nil {
		return err
	}
	before := r.snapshots
	offered := parseSnapshotNames(namesIn(snapshotFolder, list))
	if len(offered) > 0 && offered[0].Evidence > r.verified.Last.Seqno {
		r.result.Waiting = offered[0].String()
		err = r.findEarlierEvidence(ctx)
	}
	for _, name := range append(slices.Clone(r.snapshots.Evidence), r.snapshots.Waiting) {
		list = append(list, Object{Name: name})
	}
	err = errors.Join(err, r.copyNewestSnapshot(ctx, list))
	if err == nil {
		err = r.updateWaiting(ctx)
	}
	r.snapshots.Snapshot = ""
	if r.result.Newest.Seqno > 0 {
		r.snapshots.Snapshot = r.result.Newest.String()
	}
	if n := r.snapshots.newestProven(); n.Seqno > r.result.Newest.Seqno {
		r.result.Missed = n.String()
	}
	if n, _ := snapshot.ParseName(r.snapshots.Waiting); r.tail != nil && r.tail.hasEvidenceOf(n) {
		if r.snapshots.Waiting != before.Waiting {
			r.result.Snapshot = n.String()
		}
		r.result.Newest, r.result.Waiting, r.result.Missed = n, "", ""
	}
	if now := &r.snapshots; now.Snapshot == before.Snapshot && now.Waiting == before.Waiting &&
		slices.Equal(now.Evidence, before.Evidence) {
		return err
	}
	return errors.Join(err, r.saveManifest(context.WithoutCancel(ctx)))
}

// listSnapshots returns those that the source names. A backup node leaves that to its primary. If
// that cannot be reached, the tail names the newest.
func (r *jobRun) listSnapshots(ctx context.Context) ([]Object, error) {
	list, err := r.From.Snapshots(ctx)
	if err != nil || len(list) > 0 || r.tail == nil {
		return list, err
	}
	var ofTail snapshotState
	ofTail.addEvidence(r.tail.evidence)
	if n := ofTail.newestProven(); r.sourceHas(ctx, n) {
		list = []Object{{Name: n.String()}}
	}
	return list, nil
}

// hasEvidenceOf reports whether the entries prove a snapshot of that name.
func (s *auditedChunk) hasEvidenceOf(n snapshot.Name) bool {
	return slices.ContainsFunc(s.evidence, func(e snapshot.ExpectedEvidence) bool {
		return e.Version == n.Seqno && e.At == n.Evidence
	})
}

// findEarlierEvidence reads stored chunks, newest first, until one has evidence of a snapshot.
// Earlier releases noted none in backup.json.
func (r *jobRun) findEarlierEvidence(ctx context.Context) error {
	if len(r.snapshots.Evidence) > 0 {
		return nil
	}
	list, err := listChunks(ctx, r.To)
	for i := len(list) - r.result.Chunks - 1; i >= 0 && len(r.snapshots.Evidence) == 0; i-- {
		found, err := r.readEvidence(ctx, list[i])
		if err != nil {
			return err
		}
		r.snapshots.addEvidence(found)
	}
	return err
}

// readEvidence returns the evidence of snapshots in a stored chunk.
func (r *jobRun) readEvidence(ctx context.Context, n chunk.Name) ([]snapshot.ExpectedEvidence,
	error) {
	file, remove, err := stagingPath(r.Staging, n.String())
	if err != nil {
		return nil, err
	}
	defer remove()
	if err := copyObject(ctx, r.To, ledgerFolder+"/"+n.String(), file); err != nil {
		return nil, err
	}
	d, err := chunk.OpenDir(filepath.Dir(file))
	if err != nil {
		return nil, err
	}
	var s auditedChunk
	err = d.WalkParsed(n.First, func(e *ledger.Entry, _ chunk.Item) error {
		s.observeEntry(e)
		return nil
	})
	if err != nil || d.Last() != n.Last {
		return nil, fmt.Errorf("%w: the backup's %s is damaged: %s", ErrRefused, n, repairAdvice)
	}
	return s.evidence, nil
}

// copyNewestSnapshot copies the newest of some snapshots that the backup's chunks reach. A refused
// one is an error, but the next one is still copied.
func (r *jobRun) copyNewestSnapshot(ctx context.Context, list []Object) (refused error) {
	for _, n := range parseSnapshotNames(namesIn(snapshotFolder, list)) {
		if n == r.result.Newest || n.Seqno < r.result.Newest.Seqno {
			break
		}
		if n.Evidence > r.verified.Last.Seqno ||
			slices.ContainsFunc(r.damage, isOfFile(snapshotFolder+"/"+n.String())) {
			continue
		}
		err := r.copySnapshot(ctx, n)
		if errors.Is(err, ErrNotFound) { // the nodes have removed it
			continue
		}
		refused = errors.Join(refused, err)
		if !errors.Is(err, ErrRefused) {
			break
		}
	}
	return refused
}

func (r *jobRun) copySnapshot(ctx context.Context, n snapshot.Name) error {
	file, remove, err := stagingPath(r.Staging, n.String())
	if err != nil {
		return err
	}
	defer remove()
	if !r.takeWaiting(ctx, n, file) {
		if err = r.fetchSnapshot(ctx, n, file); err == nil {
			err = r.proveSnapshot(ctx, n, file)
		}
	}
	if err == nil {
		err = r.To.Put(ctx, snapshotFolder+"/"+n.String(), file)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", n, err)
	}
	r.result.Snapshot, r.result.Newest = n.String(), n
	r.result.Bytes += fileSize(file)
	return nil
}

func (r *jobRun) fetchSnapshot(ctx context.Context, n snapshot.Name, file string) error {
	o, err := r.From.Snapshot(ctx, n)
	if err == nil {
		err = os.RemoveAll(file)
	}
	if err == nil {
		_, err = fetchToFile(ctx, r.From, o, file)
	}
	return err
}

// proveSnapshot verifies a snapshot's receipt, and looks in the ledger for its evidence. The
// receipt alone may be of a claim that a client chose.
func (r *jobRun) proveSnapshot(ctx context.Context, n snapshot.Name, file string) error {
	s, err := verifySnapshot(file, n, r.services)
	if err != nil {
		return err
	}
	list, err := listChunks(ctx, r.To)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(list, func(c chunk.Name) bool {
		return c.First <= n.Evidence && n.Evidence <= c.Last
	})
	if i < 0 {
		return fmt.Errorf("%w: the backup has no chunk with entry %d, which should prove it",
			ErrRefused, n.Evidence)
	}
	found, err := r.readEvidence(ctx, list[i])
	if err == nil && !slices.Contains(found, s.ExpectedEvidence(n)) {
		err = fmt.Errorf("%w: the ledger does not prove it at %d", ErrRefused, n.Evidence)
	}
	return err
}

// takeWaiting copies a snapshot that was stored aside to a file, and reports whether it is proven.
func (r *jobRun) takeWaiting(ctx context.Context, n snapshot.Name, file string) bool {
	if r.snapshots.Waiting != n.String() {
		return false
	}
	err := copyObject(ctx, r.To, waitingName, file)
	return err == nil && r.proveSnapshot(ctx, n, file) == nil
}

// updateWaiting stores aside the snapshot that waits for its evidence, unless the source is seen to
// keep older ones. It empties the object when that has served.
func (r *jobRun) updateWaiting(ctx context.Context) error {
	held, _ := snapshot.ParseName(r.snapshots.Waiting)
	if held.Evidence > r.verified.Last.Seqno {
		return nil
	}
	if r.snapshots.Waiting != "" {
		r.snapshots.Waiting = ""
		if err := r.To.Replace(ctx, waitingName, nil); err != nil {
			return err
		}
	}
	n, waits := snapshot.ParseName(r.result.Waiting)
	if !waits || r.sourceHas(ctx, r.snapshots.newestProven()) {
		return nil
	}
	file, remove, err := stagingPath(r.Staging, n.String())
	if err != nil {
		return err
	}
	defer remove()
	if err = r.fetchSnapshot(ctx, n, file); err == nil {
		_, err = verifySnapshot(file, n, r.services)
	}
	if errors.Is(err, ErrNotFound) || errors.Is(err, ErrRefused) {
		return nil // the run that reaches its evidence reports it
	}
	if err == nil {
		err = r.To.Overwrite(ctx, waitingName, file)
	}
	if err == nil {
		r.snapshots.Waiting = n.String()
	}
	return err
}

func (r *jobRun) sourceHas(ctx context.Context, n snapshot.Name) bool {
	if n.Seqno == 0 {
		return false
	}
	_, err := r.From.Snapshot(ctx, n)
	return err == nil
}

// Snapshot implements Source.
func (f *Folders) Snapshot(_ context.Context, n snapshot.Name) (Object, error) {
	for _, dir := range f.snapshots {
		if o, err := statObject(filepath.Join(dir, n.String())); !errors.Is(err, os.ErrNotExist) {
			return o, err
		}
	}
	return Object{}, fmt.Errorf("%s: %w", n, ErrNotFound)
}

// Snapshot implements Source. Only the node that made a snapshot surely had it, and no node
// redirects there. So it asks the others too.
func (r *Remote) Snapshot(ctx context.Context, n snapshot.Name) (Object, error) {
	path := snapshotRoute.path + "/" + n.String()
	o, err := r.headObject(ctx, &snapshotRoute, path)
	if !errors.Is(err, ErrNotFound) {
		return Object{Name: n.String(), Size: o.Size}, err
	}
	nodes, _ := r.Client.Machines(ctx) // without them it stays not found
	for _, node := range nodes {
		if node.Status != "Trusted" { // anybody may have chosen its address
			continue
		}
		for _, i := range node.Interfaces {
			if o, err := r.headAt(ctx, i.Address, &snapshotRoute, path); err == nil {
				return Object{Name: n.String(), Size: o.Size, node: o.node}, nil
			}
		}
	}
	return Object{}, err
}

// Report implements Source. It does nothing: folders reach no node.
func (f *Folders) Report(context.Context, ledger.Seqno, ledger.Seqno) {}

// Report implements Source.
func (r *Remote) Report(ctx context.Context, last, snapshot ledger.Seqno) {
	ctx, stop := context.WithTimeout(ctx, reportTimeout)
	defer stop()
	path := fmt.Sprintf("/node/backup:report?snapshot=%d&last=%d", snapshot, last)
	_, _ = r.Client.Do(ctx, http.MethodPost, path, nil, nil) // CCF lacks the route
}
