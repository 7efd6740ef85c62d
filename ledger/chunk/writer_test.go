package chunk_test

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

func TestOpenRefusesADirectoryWithFiles(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "ledger")
	w := fixture.Must(chunk.Open(dir, chunk.Options{}))(t)
	fixture.Check(t, w.Close())
	fixture.Write(t, filepath.Join(dir, "ledger_1"), "")
	if _, err := chunk.Open(dir, chunk.Options{}); !errors.Is(err, chunk.ErrNotEmpty) ||
		!strings.Contains(err.Error(), "ledger_1") {
		t.Errorf("%v", err)
	}
}

// One segment is one write. Making it durable takes one sync of the file, and one of the directory
// if the file is new.
func TestSystemCallsOfAnAppend(t *testing.T) {
	d := newDriver(t, 1)
	rng := rand.New(rand.NewPCG(1, 1))
	segment := slices.Concat(makeEntry(rng, 1, 0), makeEntry(rng, 2, 0), makeEntry(rng, 3, 0))
	fixture.Check(t, errors.Join(d.w.Append(segment), d.w.Sync(), d.w.Sync()))
	fixture.SlicesEqual(t, d.fs.ops, []string{
		"create ledger_1", "write ledger_1", "sync ledger_1", "syncdir ledger",
	}, "first segment")
	d.fs.ops = nil
	fixture.Check(t, errors.Join(d.w.Append(makeEntry(rng, 4, ledger.FlagChunkAfter)), d.w.Sync()))
	fixture.SlicesEqual(t, d.fs.ops, []string{"write ledger_1", "sync ledger_1"}, "second segment")
	d.fs.ops = nil
	fixture.Check(t, d.w.Commit(4))
	want := []string{
		"write ledger_1", "sync ledger_1", "write ledger_1", "sync ledger_1",
		"rename ledger_1", "syncdir ledger",
	}
	fixture.SlicesEqual(t, d.fs.ops, want, "completion")
}

func TestNoSyncNeverSyncs(t *testing.T) {
	d := newDriver(t, 3)
	d.w = fixture.Must(chunk.Open("elsewhere", chunk.Options{FS: d.fs, NoSync: true}))(t)
	d.fs.fail = func(op, _ string) (error, int) {
		if strings.HasPrefix(op, "sync") {
			t.Errorf("%s although no sync was asked for", op)
		}
		return nil, -1
	}
	for range 100 {
		if what, err := d.step(); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
}

func TestWriterRefusesWhatIsOutOfOrder(t *testing.T) {
	d := newDriver(t, 1)
	rng := d.rng
	whole := makeEntry(rng, 1, 0)
	for name, segment := range map[string][]byte{
		"wrong first seqno": makeEntry(rng, 2, 0),
		"gap inside":        slices.Concat(whole, makeEntry(rng, 3, 0)),
		"cut short":         slices.Concat(whole, makeEntry(rng, 2, 0)[:60]),
		"header cut short":  slices.Concat(whole, []byte{1, 0}),
		"not an entry":      slices.Concat(whole, make([]byte, 100)),
	} {
		fixture.Fails(t, d.w.Append(segment), chunk.ErrOrder, name)
	}
	if len(d.fs.content(testDir)) != 0 {
		t.Error("something was written")
	}
	fixture.Check(t, errors.Join(d.w.Append(whole), d.w.Append(nil),
		d.w.Append(makeEntry(rng, 2, 0)), d.w.Commit(1)))
	for name, c := range map[string]struct{ got, want error }{
		"commit of the future":  {d.w.Commit(3), chunk.ErrOrder},
		"rollback to later":     {d.w.Truncate(3), chunk.ErrOrder},
		"rollback of committed": {d.w.Truncate(0), chunk.ErrCommitted},
		"commit going back":     {d.w.Commit(0), nil},
		"rollback to last":      {d.w.Truncate(1), nil},
	} {
		fixture.Fails(t, c.got, c.want, name)
	}
}

// A file with its table stays below the limit. An entry that would pass the limit is refused before
// anything is written, and one that just fits is taken.
func TestWriterRefusesAFullFile(t *testing.T) {
	for _, fits := range []bool{true, false} {
		d := newDriver(t, 1)
		a, b := makeEntry(d.rng, 1, 0), makeEntry(d.rng, 2, ledger.FlagChunkAfter)
		limit := int64(8 + len(a) + len(b) + 2*4)
		if !fits {
			limit--
		}
		d.w.SetMaxFile(limit)
		fixture.Check(t, d.w.Append(a))
		if err := d.w.Append(b); fits != (err == nil) || !fits && !errors.Is(err, chunk.ErrFull) {
			t.Errorf("fits %v: %v", fits, err)
		}
		fixture.NoError(t, d.w.Commit(d.w.Next()-1))
		c := makeEntry(d.rng, 3, 0)
		if err := d.w.Append(c); fits && err != nil {
			t.Errorf("a new file has room again: %v", err)
		}
	}
}

func TestWriterStartsAfterASnapshot(t *testing.T) {
	d := newDriver(t, 1)
	w := fixture.Must(chunk.Open("joined", chunk.Options{FS: d.fs, First: 43}))(t)
	fixture.Check(t, errors.Join(w.Append(makeEntry(d.rng, 43, ledger.FlagChunkAfter)),
		w.Commit(43)))
	if files := d.fs.content("joined"); files["ledger_43-43.committed"] == "" || len(files) != 1 {
		t.Errorf("files:\n%s", d.fs)
	}
	fixture.Fails(t, fixture.Err(w.ReadEntry(42)), chunk.ErrNotFound,
		"an entry before the snapshot")
}

func TestWriterReadsArchives(t *testing.T) {
	d := newDriver(t, 1)
	first := makeEntry(d.rng, 1, ledger.FlagChunkAfter)
	fixture.Check(t, errors.Join(d.w.Append(first), d.w.Commit(1)))
	w := fixture.Must(chunk.Open("joined",
		chunk.Options{FS: d.fs, First: 2, Archives: []string{testDir}}))(t)
	if got, err := w.ReadEntry(1); err != nil || string(got) != string(first) {
		t.Errorf("%v", err)
	}
}

func TestClosedWriterDoesNothing(t *testing.T) {
	d := newDriver(t, 1)
	fixture.Check(t, errors.Join(d.append(2), d.w.Close()))
	fixture.Fails(t, d.w.Append(makeEntry(d.rng, 3, 0)), chunk.ErrFailed, "append after close")
}

// The disk may change its content. A read notices that, as far as it can without keys.
func TestReadEntryChecksWhatItReads(t *testing.T) {
	d := newDriver(t, 1)
	fixture.Check(t, d.append(1))
	node := d.fs.names[testDir+"/ledger_1"]
	for name, damage := range map[string]func(b []byte){
		"size":    func(b []byte) { b[8+2]++ },
		"version": func(b []byte) { b[8] = 9 },
		"seqno":   func(b []byte) { b[8+24]++ },
	} {
		good := slices.Clone(node.data)
		damage(node.data)
		_, err := d.w.ReadEntry(1)
		var where *chunk.Error
		if !errors.Is(err, chunk.ErrCorrupt) || !errors.As(err, &where) || where.Offset != 8 {
			t.Errorf("%s: %v", name, err)
		}
		node.data = good
	}
	node.data = node.data[:20]
	if _, err := d.w.ReadEntry(1); err == nil {
		t.Error("read past the end of a file that was cut")
	}
}

func TestRotation(t *testing.T) {
	r := chunk.Rotation{ChunkSize: 100}
	if r.Due() {
		t.Error("due at the start")
	}
	r.Add(0, 99)
	if r.Due() {
		t.Error("due below the size")
	}
	before := r
	r.Add(0, 1)
	if !r.Due() || before.Due() {
		t.Error("not due at the size, or the copy has changed")
	}
	r.Add(ledger.FlagChunkBefore, 5)
	if !r.Due() {
		t.Error("FlagChunkBefore started the count again")
	}
	r.Add(ledger.FlagChunkAfter, 1000)
	if r.Due() {
		t.Error("the flagged entry itself was counted")
	}
}

func BenchmarkAppend(b *testing.B) {
	w := fixture.Must(chunk.Open(filepath.Join(b.TempDir(), "ledger"),
		chunk.Options{NoSync: true}))(b)
	defer w.Close()
	rng := rand.New(rand.NewPCG(1, 1))
	var segment []byte
	const perSegment = 50
	b.ReportAllocs()
	for n := ledger.Seqno(1); b.Loop(); n += perSegment {
		b.StopTimer()
		segment = segment[:0]
		for i := range ledger.Seqno(perSegment) {
			segment = append(segment, makeEntry(rng, n+i, 0)...)
		}
		b.SetBytes(int64(len(segment)))
		b.StartTimer()
		if err := w.Append(segment); err != nil {
			b.Fatal(err)
		}
	}
}

// A disk that is full now and then, at any step, costs only time if the caller waits for space: the
// files are those of the format. A failed sync is never repeated.
func TestAFullDiskIsWaitedFor(t *testing.T) {
	waits := map[string]int{}
	for seed := range uint64(40) {
		d := newDriver(t, seed)
		synced := false
		d.fs.fail = func(op, _ string) (error, int) {
			if op == "sync" || op == "syncdir" || d.rng.IntN(3) > 0 {
				return nil, -1
			}
			waits[op]++
			return []error{syscall.ENOSPC, syscall.EDQUOT}[d.rng.IntN(2)], d.rng.IntN(60)
		}
		d.w.OnDiskFull(chunk.IsDiskFull)
		d.stepAndCompare(t, seed, 100)
		d.fs.fail = func(op, _ string) (error, int) {
			if op != "sync" {
				return nil, -1
			}
			synced = true
			return syscall.ENOSPC, -1
		}
		err := errors.Join(d.append(1), d.sync())
		if !synced || !errors.Is(err, syscall.ENOSPC) || !errors.Is(d.w.Sync(), chunk.ErrFailed) {
			t.Errorf("seed %d: after a sync that failed: %v", seed, err)
		}
	}
	for _, op := range []string{"write", "create", "rename", "remove", "truncate"} {
		if waits[op] == 0 {
			t.Errorf("no %s met a full disk", op)
		}
	}
}

// Waiting may be given up. The writer then ends as with any other error.
func TestWaitingForDiskSpaceMayEnd(t *testing.T) {
	d := newDriver(t, 1)
	d.fs.fail = func(string, string) (error, int) { return syscall.ENOSPC, -1 }
	tries := 0
	d.w.OnDiskFull(func(error) bool { tries++; return tries < 4 })
	if err := d.append(1); !errors.Is(err, syscall.ENOSPC) || tries != 4 {
		t.Errorf("after %d questions: %v", tries, err)
	}
	checkStopped(t, d, "after giving up")
}

// A follower closes its writer at an accepted loss, while consumers read.
func TestAReadAfterCloseEnds(t *testing.T) {
	d := newDriver(t, 1)
	fixture.Check(t, d.w.Append(makeEntry(d.rng, 1, 0)))
	fixture.Check(t, d.w.Close())
	_, _, err := d.w.ReadRun(1, 1, 1<<20)
	fixture.Fails(t, err, chunk.ErrNotFound)
	fixture.Fails(t, fixture.Err(d.w.ReadEntry(1)), chunk.ErrNotFound)
}
