package backup

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

// honestBackup returns a ledger of three chunks, and a backup of it.
func honestBackup(t *testing.T) (*testLedger, recordedService, Dir) {
	t.Helper()
	w := startedTestLedger(t)
	for range 3 {
		w.data()
		w.sign(true)
	}
	s, to := w.asRecorded(w.serviceCert), Dir(t.TempDir())
	fixture.Must(s.run(t, to))(t)
	if v, err := s.check(t, to).Verify(t.Context()); err != nil || v.Chunks != 3 || v.Last != w.id {
		t.Fatalf("%+v, %v", v, err)
	}
	return w, s, to
}

// A thief of a node's key can make receipts, even with the key of an earlier service. The ledger
// tells which snapshots are genuine.
func TestSnapshotWithoutEvidenceIsRefused(t *testing.T) {
	w := startedTestLedger(t)
	w.sign(true)
	name, digest, file := w.snapshot("what was")
	_, _, forged := w.snapshot("what never was")
	w.add(0, digest, row(snapshot.EvidenceTable, ledger.SingleKey,
		string(snapshot.Evidence{Hash: digest, Version: name.Seqno}.Marshal())))
	w.sign(true)
	s, to := w.asRecorded(w.serviceCert), Dir(t.TempDir())
	fixture.Must(s.run(t, to))(t)
	for content, good := range map[string]bool{string(file): true, string(forged): false} {
		fixture.Check(t, to.Replace(t.Context(), snapshotFolder+"/"+name.String(), []byte(content)))
		_, err := s.check(t, to).Verify(t.Context())
		if good && err != nil || !good && (!errors.Is(err, ErrRefused) ||
			!strings.Contains(err.Error(), "does not prove")) {
			t.Errorf("good %v: %v", good, err)
		}
	}
}

// A run that has nothing to copy still does not trust backup.json about the content of the store.
func TestManifestIsCheckedAgainstTheStore(t *testing.T) {
	w, s, to := honestBackup(t)
	newest := to.objectPath(ledgerFolder + "/ledger_6-7.committed")
	content := fixture.File(t, newest)
	fixture.Check(t, os.Remove(newest))
	if r, err := s.run(t, to); !errors.Is(err, ErrRefused) ||
		!strings.Contains(err.Error(), "is missing") {
		t.Errorf("without its newest chunk: %+v, %v", r, err)
	}
	fixture.Write(t, newest, content)
	fixture.Must(s.run(t, to))(t)
	// backup.json of another ledger of the same length.
	other, _, from := honestBackup(t)
	b := fixture.File(t, from.objectPath(manifestName))
	cert := func(w *testLedger) string {
		return string(fixture.Must(json.Marshal(string(w.serviceCert)))(t))
	}
	b = []byte(strings.ReplaceAll(string(b), cert(other), cert(w)))
	var m backupManifest
	fixture.Decode(t, b, &m)
	fixture.Check(t, m.save(t.Context(), to))
	if r, err := s.run(t, to); !errors.Is(err, ErrRefused) ||
		!strings.Contains(err.Error(), "different ledgers") {
		t.Errorf("with another backup.json: %+v, %v", r, err)
	}
}

// Chunks and backup.json of last week are consistent. Only a later transaction that is known to be
// committed shows that they are old.
func TestRolledBackBackup(t *testing.T) {
	w, s, to := honestBackup(t)
	lastWeek := Dir(t.TempDir())
	dir := t.TempDir()
	for _, name := range []string{"ledger_1-3.committed", "ledger_4-5.committed"} {
		fixture.Check(t, os.Link(filepath.Join(s.ledger, name), filepath.Join(dir, name)))
	}
	fixture.Must(s.runFrom(t, dir, lastWeek))(t)
	for _, c := range []struct {
		from    Dir
		atLeast ledger.TxID
		want    string
	}{
		{lastWeek, ledger.TxID{}, ""},
		{lastWeek, ledger.TxID{View: 2, Seqno: 4}, ""},
		{lastWeek, w.id, "the backup ends at 2.5"},
		{to, w.id, ""},
		{to, ledger.TxID{View: 4, Seqno: 4}, "the backup has 2.4 in its place"},
	} {
		check := s.check(t, c.from)
		check.AtLeast = c.atLeast
		_, err := check.Verify(t.Context())
		if (err == nil) != (c.want == "") ||
			err != nil && (!errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%v: %v, want %q", c.atLeast, err, c.want)
		}
	}
}

// The owner of the backup cannot change a file between the check and the copy.
func TestWhatIsRestoredIsWhatWasChecked(t *testing.T) {
	_, s, to := honestBackup(t)
	kept := 0
	_, err := s.check(t, to).scan(t.Context(), func(name, file string) error {
		theirs, err := os.Stat(to.objectPath(name))
		if err != nil {
			return err
		}
		ours, err := os.Stat(file)
		if err == nil && os.SameFile(theirs, ours) {
			t.Errorf("%s: what is kept is the backup's own file", name)
		}
		kept++
		return err
	})
	if err != nil || kept != 3 {
		t.Errorf("%d files, %v", kept, err)
	}
}

// The target of a link belongs to somebody else. It is neither taken as a restored file nor written
// to.
func TestLinksAreNoFiles(t *testing.T) {
	_, s, from := honestBackup(t)
	const name = ledgerFolder + "/ledger_4-5.committed"
	for what, target := range map[string]string{
		"the same content": from.objectPath(name), "nothing": filepath.Join(t.TempDir(), "none"),
	} {
		to := Dir(t.TempDir())
		fixture.Check(t, errors.Join(os.Mkdir(to.objectPath(ledgerFolder), 0o700),
			os.Symlink(target, to.objectPath(name))))
		if _, err := s.check(t, from).Restore(t.Context(),
			string(to)); !errors.Is(err, ErrRefused) {
			t.Errorf("a link to %s: %v", what, err)
		}
	}
}
