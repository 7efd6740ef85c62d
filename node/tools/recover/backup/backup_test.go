package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// recordedService is a recorded service, with its folders.
type recordedService struct {
	name, ledger, snapshots string
	cert                    []byte
}

func recordedServices(t testing.TB) []recordedService {
	t.Helper()
	var out []recordedService
	for _, group := range []string{"ccf-ledgers", "ccf-services"} {
		dirs := fixture.Must(filepath.Glob(filepath.Join(fixture.Dir(t, group), "*", "ledger")))(t)
		for _, dir := range dirs {
			out = append(out, loadService(t, filepath.Dir(dir)))
		}
	}
	return out
}

func loadService(t testing.TB, dir string) recordedService {
	t.Helper()
	return recordedService{
		filepath.Base(dir), filepath.Join(dir, "ledger"), filepath.Join(dir, "snapshots"),
		fixture.File(t, filepath.Join(dir, "common", "service_cert.pem")),
	}
}

func serviceNamed(t testing.TB, name string) recordedService {
	t.Helper()
	return loadService(t, fixture.Dir(t, "ccf-services", name))
}

// run backs up a service and returns the result.
func (s recordedService) run(t testing.TB, to Store) (*Result, error) {
	t.Helper()
	return s.runFrom(t, s.ledger, to)
}

func (s recordedService) runFrom(t testing.TB, dir string, to Store) (*Result, error) {
	t.Helper()
	from := fixture.Must(OpenFolders([]string{dir}, []string{s.snapshots}))(t)
	staging := t.TempDir()
	j := &Job{
		From: from, To: to, Staging: staging, ServiceCert: s.cert, NodeSignatures: s.endsWithNode(),
	}
	r, err := j.Run(context.Background())
	if left, _ := os.ReadDir(staging); len(left) > 0 {
		t.Errorf("%s stays in the folder for files on their way", left[0].Name())
	}
	return r, err
}

func (s recordedService) check(t testing.TB, from Store) *Check {
	return &Check{
		From: from, Staging: t.TempDir(), ServiceCert: s.cert, NodeSignatures: s.endsWithNode(),
	}
}

// endsWithNode reports whether the service's own signatures were off when its ledger ended.
func (s recordedService) endsWithNode() bool { return s.name == "cose_flipflop_service" }

func files(t testing.TB, dir string) map[string]string {
	t.Helper()
	out := map[string]string{}
	fixture.Check(t, filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() || e.Name() == lockName {
			return err
		}
		b, err := os.ReadFile(path)
		name, _ := filepath.Rel(dir, path)
		out[name] = string(b)
		return err
	}))
	return out
}

// TestLedgersThatNodesSigned: they are backed up and read back only if signatures of nodes are
// accepted.
func TestLedgersThatNodesSigned(t *testing.T) {
	for _, s := range recordedServices(t) {
		if !s.endsWithNode() {
			continue
		}
		to := Dir(t.TempDir())
		fixture.Must(s.run(t, to))(t)
		strict := s.check(t, to)
		strict.NodeSignatures = false
		if _, err := strict.Verify(t.Context()); !errors.Is(err, ErrRefused) {
			t.Errorf("verified: %v", err)
		}
		from := fixture.Must(OpenFolders([]string{s.ledger}, nil))(t)
		fixture.Fails(t, from.VerifyNewestChunk(t.TempDir(), s.cert), ErrRefused, "a run begins")
		j := &Job{From: from, To: Dir(t.TempDir()), Staging: t.TempDir(), ServiceCert: s.cert}
		if _, err := j.Run(t.Context()); !errors.Is(err, ErrRefused) {
			t.Errorf("a run ends: %v", err)
		}
		return
	}
	t.Fatal("no recorded ledger ends so")
}

// Backs up every recorded service, verifies the backup, restores it, and compares every byte with
// the original.
func TestRecordedServices(t *testing.T) {
	snapshots := 0
	for _, s := range recordedServices(t) {
		dir := Dir(t.TempDir())
		r, err := s.run(t, dir)
		if err != nil {
			t.Errorf("%s: %v", s.name, err)
			continue
		}
		v, err := s.check(t, dir).Verify(t.Context())
		if err != nil {
			t.Errorf("%s: %v", s.name, err)
			continue
		}
		if v.Last != r.Last || v.Root != r.Root || v.Chunks != r.Chunks ||
			len(v.Snapshots) != min(len(r.Snapshot), 1) {
			t.Errorf("%s: copied %+v, verified %+v", s.name, r, v)
		}
		snapshots += len(v.Snapshots)
		to := filepath.Join(t.TempDir(), "restored")
		if _, err := s.check(t, dir).Restore(t.Context(), to); err != nil {
			t.Errorf("%s: %v", s.name, err)
			continue
		}
		got, had := files(t, to), files(t, filepath.Dir(s.ledger))
		for name, b := range got {
			if name != certName && had[name] != b {
				t.Errorf("%s: %s is not what it was", s.name, name)
			}
		}
		for name := range had {
			if strings.HasPrefix(name, "ledger/") &&
				strings.HasSuffix(name, ".committed") && got[name] == "" {
				t.Errorf("%s: %s was not restored", s.name, name)
			}
		}
		if again, err := s.run(t, dir); err != nil || again.Chunks != 0 || again.Bytes != 0 ||
			again.Last != r.Last {
			t.Errorf("%s: a second run: %+v, %v", s.name, again, err)
		}
	}
	if snapshots < 3 {
		t.Errorf("only %d snapshots were copied", snapshots)
	}
}

// copyFirstChunks copies the first n committed chunks of a service into a folder.
func (s recordedService) copyFirstChunks(t testing.TB, n int) (dir string, names []string) {
	t.Helper()
	from := fixture.Must(OpenFolders([]string{s.ledger}, nil))(t)
	dir = t.TempDir()
	for _, c := range from.chunks[:min(n, len(from.chunks))] {
		name := c.String()
		fixture.Write(t, filepath.Join(dir, name), fixture.File(t, filepath.Join(s.ledger, name)))
		names = append(names, name)
	}
	return dir, names
}

// Backs up a service after each of its chunks, through two recoveries. The result equals the backup
// of a single run.
func TestGrowingLedger(t *testing.T) {
	s := serviceNamed(t, "recover_twice_log")
	atOnce, slowly := Dir(t.TempDir()), Dir(t.TempDir())
	fixture.Must(s.run(t, atOnce))(t)
	_, names := s.copyFirstChunks(t, 99)
	waited := 0
	for n := range names {
		dir, _ := s.copyFirstChunks(t, n+1)
		from := fixture.Must(OpenFolders([]string{dir}, []string{s.snapshots}))(t)
		j := &Job{From: from, To: slowly, Staging: t.TempDir(), ServiceCert: s.cert}
		r, err := j.Run(t.Context())
		if err != nil && (!errors.Is(err, ErrRefused) ||
			!strings.Contains(err.Error(), "if the service was recovered")) {
			t.Fatalf("%s: %v", names[n], err)
		}
		fixture.Equal(t, r.Chunks, 1, names[n], "chunks")
		waited += min(len(r.Waiting), 1)
	}
	if waited == 0 {
		t.Error("no run met a snapshot that was ahead of the chunks")
	}
	fixture.Must(s.run(t, slowly))(t) // for the tail
	a, b := files(t, string(atOnce)), files(t, string(slowly))
	for name, text := range a {
		fixture.Equal(t, b[name], text, name, "differs")
	}
	if _, err := s.check(t, slowly).Verify(t.Context()); err != nil {
		t.Error(err)
	}
}

// Tries ledgers that the service did not write.
func TestBadSources(t *testing.T) {
	s := serviceNamed(t, "owner_p256")
	spoil := func(dir, name string, at int) {
		path := filepath.Join(dir, name)
		b := fixture.File(t, path)
		b[at] ^= 1
		fixture.Write(t, path, b)
	}
	for name, c := range map[string]struct {
		want   string
		copied int
		change func(dir string, names []string)
	}{
		"a changed byte":   {"ledger_8-21.committed: refused: it does not continue the chunks before it", 2, func(dir string, names []string) { spoil(dir, names[2], 900) }},
		"a changed header": {"positions table", 1, func(dir string, names []string) { spoil(dir, names[1], 7) }},
		"a chunk missing": {"the entries 3 to 7 are missing", 1, func(dir string, names []string) {
			fixture.Check(t, os.Remove(filepath.Join(dir, names[1])))
		}},
		"cut short": {"refused", 3, func(dir string, names []string) {
			fixture.Check(t, os.Truncate(filepath.Join(dir, names[3]), 200))
		}},
		"empty": {"refused", 0, func(dir string, names []string) {
			fixture.Check(t, os.Truncate(filepath.Join(dir, names[0]), 0))
		}},
	} {
		dir, names := s.copyFirstChunks(t, 99)
		c.change(dir, names)
		to := Dir(t.TempDir())
		_, err := s.runFrom(t, dir, to)
		if !fixture.ErrorContains(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
		kept, _ := to.List(t.Context(), ledgerFolder)
		fixture.Equal(t, len(kept), c.copied, name, "chunks were copied")
		// Once the source is whole, the backup continues.
		if _, err := s.run(t, to); err != nil {
			t.Errorf("%s: afterwards: %v", name, err)
		}
		if _, err := s.check(t, to).Verify(t.Context()); err != nil {
			t.Errorf("%s: afterwards: %v", name, err)
		}
	}
}

// A backup never mixes two services.
func TestAnotherLedger(t *testing.T) {
	s, other := serviceNamed(t, "owner_p256"), serviceNamed(t, "trio_log")
	to := Dir(t.TempDir())
	fixture.Must(s.run(t, to))(t)
	before := files(t, string(to))
	if _, err := other.run(t, to); !errors.Is(err, ErrRefused) {
		t.Errorf("another ledger into the same place: %v", err)
	}
	if after := files(t, string(to)); len(after) != len(before) {
		t.Error("the refused ledger left something")
	}
	// The same target, as if backup.json had been lost: nothing is overwritten.
	fixture.Check(t, os.Remove(filepath.Join(string(to), manifestName)))
	if _, err := other.run(t, to); !errors.Is(err, ErrRefused) {
		t.Errorf("another ledger over chunks of the same name: %v", err)
	}
	if _, err := s.run(t, to); err != nil {
		t.Errorf("the same ledger, without backup.json: %v", err)
	}
	// A certificate of another service is detected before anything is copied.
	from := fixture.Must(OpenFolders([]string{s.ledger}, nil))(t)
	if err := from.VerifyNewestChunk(t.TempDir(), s.cert); err != nil {
		t.Error(err)
	}
	fixture.Fails(t, from.VerifyNewestChunk(t.TempDir(), other.cert), ErrRefused,
		"the certificate of another service")
}

// Changes every object of a backup, one at a time.
func TestDamagedBackups(t *testing.T) {
	s := serviceNamed(t, "solo_js")
	good := Dir(t.TempDir())
	fixture.Must(s.run(t, good))(t)
	content := files(t, string(good))
	lay := func(t *testing.T) Dir {
		d := Dir(t.TempDir())
		for name, b := range content {
			fixture.Check(t, errors.Join(os.MkdirAll(filepath.Dir(d.objectPath(name)), 0o700),
				os.WriteFile(d.objectPath(name), []byte(b), 0o600)))
		}
		return d
	}
	refused := func(what string, d Dir) {
		t.Helper()
		to := t.TempDir()
		if _, err := s.check(t, d).Verify(t.Context()); err == nil {
			t.Errorf("%s: verified", what)
		}
		if _, err := s.check(t, d).Restore(t.Context(), to); err == nil {
			t.Errorf("%s: restored", what)
		} else if _, err := os.Stat(filepath.Join(to, missingName)); err != nil {
			t.Errorf("%s: the restored folder looks whole", what)
		}
	}
	fixture.Must(s.check(t, lay(t)).Verify(t.Context()))(t)
	for i, name := range slices.Sorted(maps.Keys(content)) {
		b := content[name]
		if name == certName {
			continue // a copy for people; the trusted certificate is an argument
		}
		d := lay(t)
		fixture.Check(t, os.Remove(d.objectPath(name)))
		if !strings.HasPrefix(name, snapshotFolder) {
			refused(name+" removed", d)
		}
		if name == manifestName {
			continue
		}
		d, spoiled := lay(t), []byte(b)
		spoiled[[]int{0, 30, len(b) / 2}[i%3]] ^= 0x10
		fixture.Write(t, d.objectPath(name), spoiled)
		refused(name+" changed", d)
	}
	for name, b := range map[string]string{
		manifestName: "{", ledgerFolder + "/ledger_1": "", snapshotFolder + "/x": "",
		ledgerFolder + "/ledger_9000-9001.committed": "",
	} {
		d := lay(t)
		fixture.Check(t, d.Replace(t.Context(), name, []byte(b)))
		refused(name+" added", d)
	}
}

// faultyStore is a Store that fails from some call on, like a broken connection.
type faultyStore struct {
	Dir
	left int
}

var errBroken = errors.New("the connection broke")

func (f *faultyStore) Put(ctx context.Context, name, file string) error {
	if f.left--; f.left < 0 {
		return errBroken
	}
	return f.Dir.Put(ctx, name, file)
}

func (f *faultyStore) Replace(ctx context.Context, name string, b []byte) error {
	if f.left--; f.left < 0 {
		return errBroken
	}
	return f.Dir.Replace(ctx, name, b)
}

// Interrupts a run at every writing call, and continues afterwards.
func TestInterruptedRuns(t *testing.T) {
	s := serviceNamed(t, "recover_twice_log")
	whole := Dir(t.TempDir())
	fixture.Must(s.run(t, whole))(t)
	want := files(t, string(whole))
	for round := range fixture.Rounds(t) {
		n := round - 1
		f := &faultyStore{Dir(t.TempDir()), n}
		_, err := s.run(t, f)
		if err == nil {
			if n < len(want) {
				t.Errorf("only %d writing calls for %d files", n, len(want))
			}
			return
		}
		if !errors.Is(err, errBroken) {
			t.Fatalf("call %d: %v", n, err)
		}
		if _, err := s.run(t, f.Dir); err != nil {
			t.Fatalf("after call %d broke: %v", n, err)
		}
		got := files(t, string(f.Dir))
		for name, b := range want {
			if got[name] != b {
				t.Errorf("after call %d broke: %s differs", n, name)
			}
		}
		if len(got) != len(want) {
			t.Errorf("after call %d broke: %d files instead of %d", n, len(got), len(want))
		}
	}
}

// Continues an interrupted restore, and refuses the files of another one.
func TestRestoreResumes(t *testing.T) {
	s := serviceNamed(t, "owner_p256")
	from := Dir(t.TempDir())
	fixture.Must(s.run(t, from))(t)
	to := Dir(t.TempDir())
	fixture.Must(s.check(t, from).Restore(t.Context(), string(to)))(t)
	want := files(t, string(to))
	list, _ := to.List(t.Context(), ledgerFolder)
	slices.SortFunc(list, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	fixture.Check(t, os.Remove(to.objectPath(ledgerFolder+"/"+list[len(list)-1].Name)))
	fixture.Must(s.check(t, from).Restore(t.Context(), string(to)))(t)
	if got := files(t, string(to)); len(got) != len(want) {
		t.Errorf("%d files instead of %d", len(got), len(want))
	}
	fixture.Check(t, to.Replace(t.Context(), ledgerFolder+"/ledger_22", []byte("x")))
	if _, err := s.check(t, from).Restore(t.Context(), string(to)); !fixture.ErrorContains(err,
		"ledger_22, which is not of this backup") {
		t.Error(err)
	}
	fixture.Check(t, os.Remove(to.objectPath(ledgerFolder+"/ledger_22")))
	fixture.Check(t, to.Replace(t.Context(), ledgerFolder+"/"+list[0].Name, []byte("x")))
	if _, err := s.check(t, from).Restore(t.Context(), string(to)); !errors.Is(err, ErrRefused) {
		t.Error(err)
	}
}

// TestEmptySourceAndTarget: there is nothing to copy, to verify or to restore.
func TestEmptySourceAndTarget(t *testing.T) {
	s := serviceNamed(t, "owner_p256")
	empty := Dir(t.TempDir())
	if _, err := s.check(t, empty).Verify(t.Context()); !errors.Is(err, ErrNotFound) {
		t.Error(err)
	}
	if _, err := s.runFrom(t, t.TempDir(), empty); !errors.Is(err, ErrNotFound) ||
		!strings.Contains(err.Error(), "a node that has the whole ledger") {
		t.Error(err)
	}
	if left := files(t, string(empty)); len(left) != 0 {
		t.Errorf("an empty backup has %d files", len(left))
	}
	if _, err := OpenFolders([]string{filepath.Join(t.TempDir(), "none")},
		nil); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
	fixture.Fails(t, (storeFetcher{empty, "x"}).Fetch(t.Context(), Object{Name: "y"}, io.Discard),
		ErrNotFound)
	if _, _, err := hashReader(bytes.NewReader(nil)); err != nil {
		t.Error(err)
	}
}
