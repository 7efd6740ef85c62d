package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

// write adds a transaction and a signature, which ends a chunk or not.
func (w *testLedger) write(endsChunk bool) ledger.TxID {
	w.keepsOpen = !endsChunk
	w.data()
	w.sign(true)
	return w.id
}

// withTail returns a ledger with one chunk and a tail, and its backup.
func withTail(t *testing.T) (*testLedger, recordedService, Dir) {
	t.Helper()
	w := startedTestLedger(t)
	w.write(true)
	w.write(false)
	s, to := w.asRecorded(w.serviceCert), Dir(t.TempDir())
	s.mustReach(t, to, w.id)
	return w, s, to
}

// mustReach runs a backup, which must then verify up to a transaction.
func (s recordedService) mustReach(t *testing.T, to Store, id ledger.TxID) *Result {
	t.Helper()
	r := fixture.Must(s.run(t, to))(t)
	check := s.check(t, to)
	check.AtLeast = id
	v := fixture.Must(check.Verify(t.Context()))(t)
	if r.Last != id || v.Last != id || v.Recoverable != id || v.Root != r.Root ||
		r.Lag.Missing != 0 || r.Lag.CopyErr != nil {
		t.Fatalf("want %s: copied %+v, verified %+v", id, r, v)
	}
	return r
}

// fork returns a ledger that has the same entries so far, and goes on in another folder.
func (w *testLedger) fork() *testLedger {
	other := *w
	other.dir, other.leaves = w.TempDir(), slices.Clone(w.leaves)
	dir := filepath.Join(other.dir, ledgerFolder)
	fixture.Check(w, os.CopyFS(dir, os.DirFS(filepath.Join(w.dir, ledgerFolder))))
	other.files = fixture.Must(chunk.Continue(dir, w.id.Seqno, chunk.Options{NoSync: true}))(w)
	w.Cleanup(func() { _ = other.files.Close() })
	return &other
}

// Each run reaches the newest signature and fetches only what is new, with or without a chunk
// before it. Each restore into the same folder has the files of the node, and the folder ledger of
// the backup has only complete ones, as earlier releases demand.
func TestABackupHasThePresent(t *testing.T) {
	w := startedTestLedger(t)
	s, to, restored := w.asRecorded(w.serviceCert), Dir(t.TempDir()), t.TempDir()
	var size int
	for _, endsChunk := range []bool{false, false, true, false, false, true, true, false} {
		r := s.mustReach(t, to, w.write(endsChunk))
		had, before := files(t, s.ledger), size
		size = len(strings.Join(slices.Collect(maps.Values(had)), ""))
		if !endsChunk && r.Bytes > int64(size-before) {
			t.Errorf("%s: fetched %d bytes for %d new ones", w.id, r.Bytes, size-before)
		}
		fixture.Equal(t, s.mustReach(t, to, w.id).Bytes, 0, "bytes of a second run")
		fixture.Equal(t, fixture.Must(ClaimedEnd(t.Context(), to))(t), w.id, "the claimed end")
		fixture.Equal(t, fileSize(to.objectPath(tailName)) == 0, endsChunk, "the tail is empty")
		fixture.Must(s.check(t, to).Restore(t.Context(), restored))(t)
		if got := files(t, filepath.Join(restored, ledgerFolder)); !maps.Equal(got, had) {
			t.Errorf("%s: restored %v", w.id, slices.Collect(maps.Keys(got)))
		}
		for _, o := range fixture.Must(to.List(t.Context(), ledgerFolder))(t) {
			fixture.Equal(t, isStray(ledgerFolder+"/"+o.Name), false, o.Name, "is a stray")
		}
	}
	last := w.id
	w.data()
	s.mustReach(t, to, last) // that one is not signed
}

// The chunks that a node completes during a run are in the tail, and a restore divides them again.
func TestATailAcrossChunks(t *testing.T) {
	w, s, to := withTail(t)
	from := fixture.Must(OpenFolders([]string{s.ledger}, nil))(t)
	w.write(true)
	w.write(false)
	j := &Job{From: from, To: to, Staging: t.TempDir(), ServiceCert: s.cert}
	fixture.Equal(t, fixture.Must(j.Run(t.Context()))(t).Last, w.id)
	restored := t.TempDir()
	fixture.Must(s.check(t, to).Restore(t.Context(), restored))(t)
	r := fixture.Must(audit.Verify([]string{filepath.Join(restored, ledgerFolder)},
		audit.Options{ServiceCert: s.cert}))(t)
	if !r.OK() || r.LastSigned != w.id || len(r.Files) != 3 {
		t.Errorf("restored %+v", r)
	}
	fixture.Equal(t, len(s.mustReach(t, to, w.write(false)).Warnings), 0, "warnings")
}

// stoppingStore fails from some write on.
type stoppingStore struct {
	Dir
	writesLeft int
}

var errStopped = errors.New("stopped")

func (s *stoppingStore) write(do func() error) error {
	if s.writesLeft--; s.writesLeft < 0 {
		return errStopped
	}
	return do()
}

func (s *stoppingStore) Put(ctx context.Context, name, file string) error {
	return s.write(func() error { return s.Dir.Put(ctx, name, file) })
}

func (s *stoppingStore) Overwrite(ctx context.Context, name, file string) error {
	return s.write(func() error { return s.Dir.Overwrite(ctx, name, file) })
}

func (s *stoppingStore) Replace(ctx context.Context, name string, content []byte) error {
	return s.write(func() error { return s.Dir.Replace(ctx, name, content) })
}

// A run that stops after any write loses nothing that the backup had, and the next one ends it.
func TestAnInterruptedRunKeepsTheTail(t *testing.T) {
	for _, signatures := range [][]bool{{false}, {true}, {true, false}} {
		for writes, err := 0, errStopped; errors.Is(err, errStopped); writes++ {
			w, s, to := withTail(t)
			check := s.check(t, to)
			check.AtLeast = w.id
			for _, endsChunk := range signatures {
				w.write(endsChunk)
			}
			_, err = s.run(t, &stoppingStore{to, writes})
			fixture.NoError(t, fixture.Err(check.Verify(t.Context())), signatures, writes)
			fixture.Equal(t, len(s.mustReach(t, to, w.id).Warnings), 0, "warnings")
		}
	}
}

// Any fault of the tail is found, costs only the tail, and is mended by the next run.
func TestADamagedTail(t *testing.T) {
	w, s, to := withTail(t)
	shorter := fixture.File(t, to.objectPath(tailName))
	s.mustReach(t, to, w.write(false))
	good := fixture.File(t, to.objectPath(tailName))
	bad := [][]byte{nil, shorter, good[:len(good)-1], append(slices.Clone(good), 0)}
	for at := 0; at < len(good); at += 97 {
		bad = append(bad, slices.Clone(good))
		bad[len(bad)-1][at] ^= 0x10
	}
	for i, content := range bad {
		fixture.Write(t, to.objectPath(tailName), content)
		v, err := s.check(t, to).Verify(t.Context())
		if !errors.Is(err, ErrRefused) || v == nil || len(v.Damage) != 1 ||
			v.Damage[0].File != tailName || v.Recoverable.Seqno != 3 || v.End != w.id.Seqno {
			t.Fatalf("%d: %+v, %v", i, v, err)
		}
		s.mustReach(t, to, w.id)
	}
}

// A source that is behind takes nothing back. One that went on otherwise under a later primary
// replaces the tail, which is kept. A second history of one primary is refused.
func TestSourcesThatDifferFromTheTail(t *testing.T) {
	for name, c := range map[string]struct {
		views      uint64
		signatures []bool
		wantErr    error
	}{
		"behind":            {},
		"shorter and later": {views: 1, signatures: []bool{false}},
		"longer and later":  {views: 1, signatures: []bool{false, false, false}},
		"a shorter chunk":   {views: 1, signatures: []bool{true}},
		"a longer chunk":    {views: 1, signatures: []bool{false, false, true}},
		"the same primary":  {signatures: []bool{false, false, false}, wantErr: ErrRefused},
	} {
		t.Run(name, func(t *testing.T) {
			w, s, to := withTail(t)
			other := w.fork()
			w.write(false)
			s.mustReach(t, to, w.write(false))
			tail := files(t, string(to))[tailName]
			other.id.View += c.views
			for _, endsChunk := range c.signatures {
				other.write(endsChunk)
			}
			source := other.asRecorded(s.cert)
			if c.views == 0 {
				if _, err := source.run(t, to); !errors.Is(err, c.wantErr) {
					t.Error(err)
				}
				fixture.Equal(t, files(t, string(to))[tailName] == tail, true, "the tail stays")
				return
			}
			r := source.mustReach(t, to, other.id)
			fixture.Contains(t, fmt.Sprint(r.Warnings), "gone on without", damagedFolder)
			kept := slices.Collect(maps.Values(files(t, to.objectPath(damagedFolder))))
			fixture.Equal(t, slices.Equal(kept, []string{tail}), true, "the tail is kept")
		})
	}
}

// A backup that has only a tail takes no other ledger, and is no backup of another service.
func TestATailAloneBelongsToItsService(t *testing.T) {
	w, other := startedTestLedger(t), startedTestLedger(t)
	to := Dir(t.TempDir())
	w.asRecorded(w.serviceCert).mustReach(t, to, w.write(false))
	before, stranger := files(t, string(to)), other.asRecorded(other.serviceCert)
	for _, endsChunk := range []bool{false, true} {
		other.write(endsChunk)
		fixture.Fails(t, fixture.Err(stranger.run(t, to)), ErrRefused)
	}
	fixture.Equal(t, maps.Equal(files(t, string(to)), before), true, "the backup stays")
	fixture.Fails(t, fixture.Err(stranger.check(t, to).Verify(t.Context())), ErrRefused)
}

// A restore replaces no open file but that of an earlier restore.
func TestARestoreKeepsTheFileOfANode(t *testing.T) {
	w, s, to := withTail(t)
	w.write(false)
	before := files(t, s.ledger)
	fixture.Fails(t, fixture.Err(s.check(t, to).Restore(t.Context(), w.dir)), "not of this backup")
	fixture.Equal(t, maps.Equal(files(t, s.ledger), before), true, "the files stay")
}

// A snapshot whose evidence is in the tail is restored. It is not in the backup's folder snapshots,
// where earlier releases would take it for damage.
func TestTheTailProvesASnapshot(t *testing.T) {
	w := startedTestLedger(t)
	w.write(true)
	name, digest, content := w.snapshot("v")
	w.add(0, digest, row(snapshot.EvidenceTable, ledger.SingleKey,
		fmt.Sprintf(`{"hash":"%s","version":%d}`, digest.Hex(), name.Seqno)))
	s, to, restored := w.asRecorded(w.serviceCert), Dir(t.TempDir()), t.TempDir()
	fixture.Check(t, os.Mkdir(s.snapshots, 0o700))
	fixture.Write(t, filepath.Join(s.snapshots, name.String()), content)
	for _, endsChunk := range []bool{false, true} {
		if r := s.mustReach(t, to, w.write(endsChunk)); r.Newest != name || r.Waiting != "" {
			t.Errorf("%+v", r)
		}
		stored := fixture.Must(to.List(t.Context(), snapshotFolder))(t)
		fixture.Equal(t, len(stored) == 1, endsChunk, "it is in the folder")
		for range 2 {
			fixture.Must(s.check(t, to).Restore(t.Context(), restored))(t)
		}
		fixture.Equal(t, len(files(t, filepath.Join(restored, snapshotFolder))), 1, "restored")
	}
}

// A node that serves only complete files leaves a valid backup, and the run says what it lacks.
func TestANodeThatSendsNoTail(t *testing.T) {
	w, s, to := withTail(t)
	had := w.id
	w.write(false)
	node := fakeRemote(t, func(out http.ResponseWriter, q *http.Request) {
		switch q.URL.Path {
		case "/node/commit":
			fmt.Fprintf(out, `{"transaction_id":"%s"}`, w.id)
		case "/node/model_files":
			out.WriteHeader(http.StatusNotFound)
		default:
			out.WriteHeader(http.StatusNotFound)
			fmt.Fprint(out, `{"error":{"code":"ResourceNotFound","message":"No such file."}}`)
		}
	})
	j := &Job{From: node, To: to, Staging: t.TempDir(), ServiceCert: s.cert}
	r := fixture.Must(j.Run(t.Context()))(t)
	fixture.Fails(t, r.Lag.CopyErr, "does not send entry 6")
	if r.Last != had || r.Lag.Missing != 2 {
		t.Errorf("%+v", r)
	}
}

// A node names a primary that the run cannot reach, and has committed no more than the backup has.
func TestANodeThatIsBehindItsPrimary(t *testing.T) {
	for _, catchesUp := range []bool{false, true} {
		w, s, to := withTail(t)
		var committed atomic.Value
		committed.Store(w.id)
		present := w.write(false)
		node := fakeRemote(t, func(out http.ResponseWriter, q *http.Request) {
			isLinearizable := q.Header.Get("X-Concordat-Read") != ""
			if isLinearizable && catchesUp {
				committed.Store(present)
			}
			switch {
			case isLinearizable && !catchesUp:
				out.WriteHeader(http.StatusServiceUnavailable)
				fmt.Fprint(out, `{"error":{"code":"ReadNotConfirmed","message":"Not in time."}}`)
			case q.URL.Path == "/node/network":
				fmt.Fprint(out, `{"primary_id":"far"}`)
			case q.URL.Path == "/node/commit":
				fmt.Fprintf(out, `{"transaction_id":"%s"}`, committed.Load())
			case q.URL.Path == "/node/model_files":
				out.WriteHeader(http.StatusNotFound)
			default:
				out.WriteHeader(http.StatusNotFound)
				fmt.Fprint(out, `{"error":{"code":"ResourceNotFound","message":"No such file."}}`)
			}
		})
		j := &Job{From: node, To: to, Staging: t.TempDir(), ServiceCert: s.cert}
		r := fixture.Must(j.Run(t.Context()))(t)
		if catchesUp { // the run then asks it for the present
			fixture.Check(t, r.Lag.TailErr)
			fixture.Fails(t, r.Lag.CopyErr, "does not send entry 6")
		} else {
			fixture.Fails(t, r.Lag.TailErr, "may be behind its primary")
		}
	}
}
