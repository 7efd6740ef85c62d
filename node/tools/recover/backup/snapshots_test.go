package backup

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

// newestOnly names only its newest snapshot, as a node does.
type newestOnly struct{ *Folders }

func (s newestOnly) Snapshots(ctx context.Context) ([]Object, error) {
	list, err := s.Folders.Snapshots(ctx)
	return list[:min(1, len(list))], err
}

func (w *testLedger) runAsFromNode(to Store) *Result {
	s := w.asRecorded(w.serviceCert)
	from := newestOnly{fixture.Must(OpenFolders([]string{s.ledger}, []string{s.snapshots}))(w)}
	j := &Job{From: from, To: to, Staging: w.TempDir(), ServiceCert: s.cert}
	return fixture.Must(j.Run(w.Context()))(w)
}

// addOnlySnapshot is addSnapshot on a node that keeps one.
func (w *testLedger) addOnlySnapshot() snapshot.Name {
	fixture.Check(w, os.RemoveAll(filepath.Join(w.dir, snapshotFolder)))
	return w.addSnapshot()
}

// The evidence of the newest snapshot is always in the file that still grows.
func TestARunTakesTheSnapshotBeforeTheNewest(t *testing.T) {
	w, to := startedTestLedger(t), Dir(t.TempDir())
	for range 3 {
		before, newest := w.addSnapshot(), w.addSnapshot()
		r := w.runAsFromNode(to)
		fixture.Equal(t, r.Newest, before)
		fixture.Equal(t, r.Waiting, newest.String())
		fixture.Equal(t, fileSize(to.objectPath(waitingName)), 0, "bytes stored aside")
	}
}

func TestABackupOfAnEarlierReleaseGetsASnapshotWhileTheServiceIdles(t *testing.T) {
	w, to := startedTestLedger(t), Dir(t.TempDir())
	before := w.addSnapshot()
	w.sign(true)
	w.data()
	w.addSnapshot()
	w.runAsFromNode(to)
	m := fixture.Must(loadManifest(t.Context(), to))(t)
	m.snapshotState, m.Checksum = snapshotState{}, ""
	fixture.Write(t, to.objectPath(manifestName), fixture.Encode(t, m))
	fixture.Check(t, os.RemoveAll(to.objectPath(snapshotFolder)))
	fixture.Equal(t, w.runAsFromNode(to).Snapshot, before.String())
}

func TestNodesThatKeepOneSnapshot(t *testing.T) {
	w, to := startedTestLedger(t), Dir(t.TempDir())
	var before snapshot.Name
	for range 3 {
		newest := w.addOnlySnapshot()
		r := w.runAsFromNode(to)
		fixture.Equal(t, r.Newest, before)
		fixture.Equal(t, r.Missed, "")
		before = newest
	}
	missed, damaged := w.addOnlySnapshot(), w.addOnlySnapshot()
	r := w.runAsFromNode(to)
	fixture.Equal(t, r.Newest, before)
	fixture.Equal(t, r.Missed, missed.String())

	spoilers["flipped"](t, to.objectPath(waitingName))
	w.addOnlySnapshot()
	fixture.Equal(t, w.runAsFromNode(to).Missed, damaged.String())
	v := fixture.Must(w.asRecorded(w.serviceCert).check(t, to).Verify(t.Context()))(t)
	fixture.Equal(t, len(v.Snapshots), 3)
}
