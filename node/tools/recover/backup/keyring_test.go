package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/keyring"
	"concordat/tests/fixture"
)

const testGraceHours = 80

var (
	ownKey, otherKey = keyring.Secret{1}, keyring.Secret{2}
	earlierKey       = keyring.Secret{3}
	testRecord       = keyring.Record{
		ID: keyring.IDOf(ownKey), Era: 2, Grace: testGraceHours * 3600, Ready: true,
		Replaces: keyring.IDOf(earlierKey),
	}
	testStart = uint64(time.Now().Unix())
)

// testKeyring is a file of a keyring.
type testKeyring struct {
	name    string
	content []byte
}

func newKeyring(key keyring.Secret, era, generation, ageHours uint64) testKeyring {
	f := keyring.File{Ring: keyring.NewRing(key), Name: keyring.Name{
		ID: keyring.IDOf(key), Era: era, Generation: generation, Time: testStart - ageHours*3600,
		Grace: testRecord.Grace,
	}}
	return testKeyring{f.Name.String(), f.Seal(key)}
}

func (k testKeyring) cut() testKeyring { return testKeyring{k.name, k.content[:len(k.content)-1]} }

func (k testKeyring) parsed() keyring.Name {
	n, _ := keyring.ParseName(k.name)
	return n
}

type keyrings = []testKeyring

// Three generations. The second is older than the grace period, so it makes the first expire.
var ring1, ring2, ring3 = newKeyring(ownKey, 2, 1, 200), newKeyring(ownKey, 2, 2, 100),
	newKeyring(ownKey, 2, 3, 1)

// setKeyrings makes these the only files in the folder keyring of dir.
func setKeyrings(t *testing.T, dir string, list ...testKeyring) KeyringDirs {
	t.Helper()
	dir = filepath.Join(dir, keyringDir)
	fixture.Check(t, errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)))
	for _, k := range list {
		fixture.Write(t, filepath.Join(dir, k.name), k.content)
	}
	return KeyringDirs{dir}
}

// wantKeyrings looks at all files below dir, so it also finds temporary and set-aside ones.
func wantKeyrings(t *testing.T, dir Dir, want ...testKeyring) {
	t.Helper()
	found := files(t, string(dir))
	for _, k := range want {
		name := filepath.Join(keyringDir, k.name)
		if found[name] != string(k.content) {
			t.Errorf("%s is missing, or has other content", name)
		}
		delete(found, name)
	}
	for name := range found {
		if strings.Contains(name, "keyring") {
			t.Errorf("%s is there", name)
		}
	}
}

func TestKeyringRetention(t *testing.T) {
	foreign, laterEra := newKeyring(otherKey, 2, 9, 90), newKeyring(ownKey, 3, 9, 90)
	forged := testKeyring{ring2.name, foreign.content}
	renamed := testKeyring{ring2.name, ring1.content}
	earlierTree, abandoned := newKeyring(earlierKey, 1, 1, 300), newKeyring(ownKey, 2, 9, 150)
	oldForeign := newKeyring(otherKey, 1, 1, 300)
	for name, c := range map[string]struct{ has, offered, want keyrings }{
		"only the newest is copied":     {nil, keyrings{ring1, ring3}, keyrings{ring3}},
		"within the grace period":       {keyrings{ring2}, keyrings{ring3}, keyrings{ring2, ring3}},
		"after the grace period":        {keyrings{ring1}, keyrings{ring2}, keyrings{ring2}},
		"without a source":              {keyrings{ring1, ring2, ring3}, nil, keyrings{ring2, ring3}},
		"a stale source":                {keyrings{ring3}, keyrings{ring1}, keyrings{ring3}},
		"bad offers":                    {keyrings{ring1}, keyrings{forged, foreign, laterEra}, keyrings{ring1}},
		"a bad offer before a good one": {nil, keyrings{ring1, renamed}, keyrings{ring1}},
		"a forged file":                 {keyrings{ring1, forged}, nil, keyrings{ring1}},
		"a renamed file":                {keyrings{ring1, renamed, ring3}, nil, keyrings{ring1, ring3}},
		"files of other services": {
			keyrings{ring1, foreign, laterEra}, keyrings{ring1}, keyrings{ring1, foreign, laterEra},
		},
		"an older file is mended": {
			keyrings{ring2.cut(), ring3}, keyrings{ring2}, keyrings{ring2, ring3},
		},
		"a copy by hand":        {keyrings{{ring1.name + ".bak", ring1.content}, ring2}, nil, keyrings{ring2}},
		"an older service":      {keyrings{oldForeign}, keyrings{ring2}, keyrings{oldForeign, ring2}},
		"an earlier tree":       {keyrings{earlierTree}, keyrings{ring2}, keyrings{ring2}},
		"an unconfirmed record": {keyrings{earlierTree, ring2}, nil, keyrings{earlierTree, ring2}},
		"an abandoned recovery": {keyrings{abandoned}, keyrings{ring2}, keyrings{ring2}},
	} {
		t.Run(name, func(t *testing.T) {
			to := Dir(t.TempDir())
			setKeyrings(t, string(to), c.has...)
			fixture.Check(t, to.Replace(t.Context(), Incoming+"/"+ring1.name+"-7", ring1.content))
			fixture.Must((&KeyringCopy{Store: to}).Update(t.Context(), testRecord, 0,
				setKeyrings(t, t.TempDir(), c.offered...)))(t)
			wantKeyrings(t, to, c.want...)
		})
	}
}

func TestKeyringIsTakenFromTheSourceThatHasIt(t *testing.T) {
	to := Dir(t.TempDir())
	u := fixture.Must((&KeyringCopy{Store: to}).Update(t.Context(), testRecord, 2,
		setKeyrings(t, t.TempDir(), ring2.cut()), setKeyrings(t, t.TempDir(), ring1),
		setKeyrings(t, t.TempDir(), ring2), setKeyrings(t, t.TempDir(), ring3)))(t)
	fixture.Check(t, u.FetchErr)
	wantKeyrings(t, to, ring2)
}

// lockedStore refuses deletions, and tornStore loses the last byte of what it stores.
type (
	lockedStore struct{ Dir }
	tornStore   struct{ Dir }
)

func (lockedStore) Remove(context.Context, string) error { return os.ErrPermission }

func (s tornStore) Replace(ctx context.Context, name string, content []byte) error {
	return s.Dir.Replace(ctx, name, content[:len(content)-1])
}

func TestKeyringInFaultyStores(t *testing.T) {
	to, from := Dir(t.TempDir()), setKeyrings(t, t.TempDir(), ring2)
	setKeyrings(t, string(to), ring1)
	_, err := (&KeyringCopy{Store: tornStore{to}}).Update(t.Context(), testRecord, 0, from)
	fixture.Fails(t, err, keyring.ErrDamaged, "a torn write")
	wantKeyrings(t, to, ring1)

	k := &KeyringCopy{Store: lockedStore{to}}
	u, err := k.Update(t.Context(), testRecord, 0, from)
	fixture.Fails(t, err, os.ErrPermission, "a refused deletion")
	if !slices.Contains(u.Retained, ring1.parsed()) {
		t.Errorf("the report lacks the locked file: %v", u.Retained)
	}

	// The newest file rots after it was verified, and its size and time stay.
	file := to.objectPath(keyringDir + "/" + ring2.name)
	at := fixture.Must(os.Stat(file))(t).ModTime()
	rotten := testKeyring{ring2.name, make([]byte, len(ring2.content))}
	fixture.Write(t, file, rotten.content)
	fixture.Check(t, os.Chtimes(file, at, at))
	k.Store = to
	_, err = k.Update(t.Context(), testRecord, 0)
	fixture.Fails(t, err, keyring.ErrDamaged, "a rotten newest file")
	wantKeyrings(t, to, ring1, rotten)
}

func TestReportWithoutACopyListsNoFileAndCompletesNoErasure(t *testing.T) {
	s := KeyringState{Retained: []keyring.Name{ring2.parsed(), ring1.parsed()}}
	if r, ok := s.Report(ring3.parsed()); !ok || r.Files != nil || r.Current != ring1.parsed() {
		t.Errorf("%v, %t", r, ok)
	}
	if r, ok := s.Report(newKeyring(ownKey, 3, 4, 0).parsed()); ok {
		t.Errorf("a report that hides files of an earlier era: %v", r)
	}
}

func TestTemporaryFileOfANodeIsRetainedButNotOffered(t *testing.T) {
	dirs := setKeyrings(t, t.TempDir(), testKeyring{keyring.LegacyTempName, ring1.cut().content})
	fixture.SlicesEqual(t, fixture.Must(dirs.RetainedKeyrings(t.Context()))(t),
		[]keyring.Name{ring1.parsed()})
	fixture.Equal(t, len(fixture.Must(dirs.KeyringFiles(t.Context()))(t)), 0)
}

func TestBucketRemovesEachVersionAndTheCurrentOneLast(t *testing.T) {
	checkVersionsRemoved(t, "new", "new")
	checkVersionsRemoved(t, "", "null") // versions are suspended
}

func checkVersionsRemoved(t *testing.T, header, current string) {
	var isLocked atomic.Bool
	deleted := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch version := r.URL.Query().Get("versionId"); {
		case r.Method == http.MethodHead:
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			w.Header().Set("X-Amz-Version-Id", header)
		case r.Method == http.MethodGet:
			const row = "<Version><Key>%s</Key><VersionId>%s</VersionId></Version>"
			fmt.Fprintf(w, "<ListVersionsResult>"+row+row+row+"</ListVersionsResult>",
				"k", current, "k", "old", "k0", "other")
		case version == "old" && isLocked.Load():
			w.WriteHeader(http.StatusForbidden)
		default:
			deleted <- version
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	defer server.Close()
	bucket := fixture.Must(Open(Options{
		Endpoint: server.URL, Region: "r", Bucket: "backups", Keys: Keys{ID: "a", Secret: "b"},
	}))(t)
	isLocked.Store(true)
	if err := bucket.Remove(t.Context(), "k"); err == nil || len(deleted) > 0 {
		t.Fatalf("under a lock: %v, and %d deletions", err, len(deleted))
	}
	isLocked.Store(false)
	fixture.Check(t, bucket.Remove(t.Context(), "k"))
	close(deleted)
	fixture.SlicesEqual(t, []string{<-deleted, <-deleted, <-deleted}, []string{"old", current, ""})
}

// keyringLedger is a ledger that needs a keyring, with its backup.
type keyringLedger struct {
	*testLedger
	to Dir
}

func newKeyringLedger(t *testing.T, inTail bool) keyringLedger {
	w := startedTestLedger(t)
	w.sign(true)
	w.keepsOpen = inTail
	w.add(0, ledger.Digest{}, row(keyring.PublicTable, keyring.RecordKey,
		string(fixture.Must(json.Marshal(testRecord))(t))))
	w.sign(true)
	w.data()
	w.sign(true)
	return keyringLedger{w, Dir(t.TempDir())}
}

func (w keyringLedger) job(t *testing.T, offered ...testKeyring) *Job {
	from := fixture.Must(OpenFolders([]string{filepath.Join(w.dir, ledgerFolder)}, nil))(t)
	from.KeyringDirs = setKeyrings(t, w.dir, offered...)
	return &Job{From: from, To: w.to, Staging: t.TempDir(), ServiceCert: w.serviceCert}
}

func (w keyringLedger) check(sources ...Source) *Check {
	return &Check{From: w.to, Staging: w.TempDir(), ServiceCert: w.serviceCert, Sources: sources}
}

func TestBackupOfAKeyring(t *testing.T) {
	for _, inTail := range []bool{false, true} {
		w, ctx := newKeyringLedger(t, inTail), t.Context()
		for range 2 { // the second run copies no record
			_, err := w.job(t).Run(ctx)
			fixture.Fails(t, err, ErrNoKeyring, "a run without the keyring")
		}
		setKeyrings(t, string(w.to), ring1.cut())
		v, err := w.check().Verify(ctx)
		if !errors.Is(err, ErrRefused) || !strings.Contains(v.Outcome(), "LOSES all sealed") {
			t.Fatalf("a backup without the keyring: %v", err)
		}
		_, err = w.check().Restore(ctx, t.TempDir())
		fixture.Fails(t, err, ErrRefused, "a restore without the keyring")
		fixture.Must(w.check(w.job(t, ring1).From).Verify(ctx))(t)
		wantKeyrings(t, w.to, ring1)
		restored := t.TempDir()
		fixture.Must(w.check().Restore(ctx, restored))(t)
		wantKeyrings(t, Dir(restored), ring1)
		fixture.Must(w.job(t, ring2).Run(ctx))(t)
		wantKeyrings(t, w.to, ring2)

		setKeyrings(t, string(w.to), ring1, ring2, ring3)
		v = fixture.Must(w.check().Verify(ctx))(t)
		if !slices.Equal(v.ExpiredKeyrings, []keyring.Name{ring1.parsed()}) {
			t.Errorf("expired: %v", v.ExpiredKeyrings)
		}
		fixture.Must(w.check().Restore(ctx, restored))(t)
		wantKeyrings(t, Dir(restored), ring2, ring3)
		stranger := w.job(t)
		stranger.ServiceCert = newTestLedger(t).serviceCert
		fixture.Must(stranger.ExpireKeyring(ctx))(t)
		wantKeyrings(t, w.to, ring1, ring2, ring3)
		fixture.Must(w.job(t).ExpireKeyring(ctx))(t)
		wantKeyrings(t, w.to, ring2, ring3)
	}
}

// The record of that era may have been in a damaged tail.
func TestAKeyringOfALaterEraIsRestored(t *testing.T) {
	w, later, restored := newKeyringLedger(t, false), newKeyring(ownKey, 3, 9, 1), t.TempDir()
	fixture.Must(w.job(t, ring1).Run(t.Context()))(t)
	setKeyrings(t, string(w.to), later)
	fixture.Must(w.check().Restore(t.Context(), restored))(t)
	wantKeyrings(t, Dir(restored), later)
}

func TestKeyringAfterARunOfAnEarlierRelease(t *testing.T) {
	w, ctx := newKeyringLedger(t, false), t.Context()
	dropMark := func() {
		m := fixture.Must(loadManifest(ctx, w.to))(t)
		m.Keyring = nil
		fixture.Check(t, m.save(ctx, w.to))
	}
	fixture.Must(w.job(t, ring1).Run(ctx))(t)
	dropMark()
	fixture.Must(w.check().Verify(ctx))(t)
	setKeyrings(t, string(w.to))
	fixture.Must(w.job(t, ring2).Run(ctx))(t)
	wantKeyrings(t, w.to, ring2)

	dropMark()
	setKeyrings(t, string(w.to))
	_, err := w.check().Verify(ctx)
	fixture.Fails(t, err, ErrRefused, "a backup without the keyring")
	_, err = w.job(t).Run(ctx)
	fixture.Fails(t, err, ErrNoKeyring, "the run after that verification")
}

// unaskedSource fails a test that asks it for the keyring.
type unaskedSource struct {
	Source
	t *testing.T
}

func (s unaskedSource) KeyringFiles(context.Context) (map[keyring.Name]int64, error) {
	s.t.Error("the source was asked for the keyring")
	return nil, nil
}

func TestServiceWithoutTheVoteIsNotAskedForAKeyring(t *testing.T) {
	w := keyringLedger{startedTestLedger(t), Dir(t.TempDir())}
	for range 2 {
		w.sign(true)
		j := w.job(t, ring1)
		j.From = unaskedSource{j.From, t}
		fixture.Must(j.Run(t.Context()))(t)
	}
	_, err := os.Stat(w.to.objectPath(keyringDir))
	fixture.Fails(t, err, os.ErrNotExist, "the folder of the keyring")
}
