package chunk_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

const testDir = "ledger"

// makeEntry makes the bytes of an entry, as far as chunk files read them.
func makeEntry(rng *rand.Rand, seqno ledger.Seqno, flags ledger.Flags) []byte {
	b := make([]byte, 61+rng.IntN(200))
	for i := range b {
		b[i] = byte(rng.Uint32())
	}
	binary.LittleEndian.PutUint64(b, 1|uint64(flags)<<8|uint64(len(b)-8)<<16)
	binary.LittleEndian.PutUint64(b[24:], seqno)
	return b
}

func flagsOf(entry []byte) ledger.Flags { return ledger.Flags(entry[1]) }

// model is the expected state of a Writer: the entries, and the files that follow from them by the
// rules of the format.
type model struct {
	entries   [][]byte // entry i has seqno i+1
	committed int
	done      map[string]string // completed files, which never change
	doneTo    int
}

// files computes the directory from the entries.
func (m *model) files() map[string]string {
	files := maps.Clone(m.done)
	for at := m.doneTo; at < len(m.entries); {
		end, _ := m.chunkEnd(at)
		data, _ := m.chunk(at, end)
		files[fmt.Sprintf("ledger_%d", at+1)] = data
		at = end
	}
	return files
}

// chunk returns the content of an open file and the table that it would get.
func (m *model) chunk(at, end int) (data, table string) {
	b := make([]byte, 8)
	var positions []byte
	for _, e := range m.entries[at:end] {
		positions = binary.LittleEndian.AppendUint32(positions, uint32(len(b)))
		b = append(b, e...)
	}
	return string(b), string(positions)
}

// commit completes the files that can be completed.
func (m *model) commit(to int) {
	m.committed = to
	for m.doneTo < len(m.entries) {
		end, ended := m.chunkEnd(m.doneTo)
		if !ended || end > to {
			return
		}
		data, table := m.chunk(m.doneTo, end)
		header := binary.LittleEndian.AppendUint64(nil, uint64(len(data)))
		m.done[fmt.Sprintf("ledger_%d-%d.committed", m.doneTo+1, end)] = string(header) +
			data[8:] + table
		m.doneTo = end
	}
}

// chunkEnd finds where the chunk that starts at index `at` ends.
func (m *model) chunkEnd(at int) (end int, ended bool) {
	for i := at; i < len(m.entries); i++ {
		if i > at && flagsOf(m.entries[i])&ledger.FlagChunkBefore != 0 {
			return i, true
		}
		if flagsOf(m.entries[i])&ledger.FlagChunkAfter != 0 {
			return i + 1, true
		}
	}
	return len(m.entries), false
}

// driver runs random operations on a Writer and its model.
type driver struct {
	rng *rand.Rand
	fs  *memFS
	w   *chunk.Writer
	model
	durable int // entries that must survive a power cut
}

func newDriver(t testing.TB, seed uint64) *driver {
	t.Helper()
	d := &driver{rng: rand.New(rand.NewPCG(seed, 1)), fs: newMemFS()}
	d.done = map[string]string{}
	d.w = fixture.Must(chunk.Open(testDir, chunk.Options{FS: d.fs}))(t)
	return d
}

// step does one random operation and returns its name.
func (d *driver) step() (string, error) {
	switch d.rng.IntN(10) {
	case 0, 1:
		return "commit", d.commitTo(d.committed + d.rng.IntN(len(d.entries)-d.committed+1))
	case 2:
		return "truncate", d.truncate(d.committed + d.rng.IntN(len(d.entries)-d.committed+1))
	case 3, 4:
		return "sync", d.sync()
	}
	return "append", d.append(1 + d.rng.IntN(5))
}

func (d *driver) append(n int) error {
	var segment []byte
	var entries [][]byte
	for i := range n {
		var flags ledger.Flags
		if d.rng.IntN(6) == 0 {
			flags |= ledger.FlagChunkAfter
		}
		if d.rng.IntN(12) == 0 {
			flags |= ledger.FlagChunkBefore
		}
		e := makeEntry(d.rng, ledger.Seqno(len(d.entries)+i+1), flags)
		entries = append(entries, e)
		segment = append(segment, e...)
	}
	err := d.w.Append(segment)
	if err == nil {
		d.entries = append(d.entries, entries...)
	}
	return err
}

func (d *driver) commitTo(to int) error {
	err := d.w.Commit(ledger.Seqno(to))
	if err == nil {
		d.model.commit(to)
	}
	return err
}

func (d *driver) truncate(to int) error {
	if to == len(d.entries) {
		return nil
	}
	d.durable = min(d.durable, to)
	err := d.w.Truncate(ledger.Seqno(to))
	if err == nil {
		d.entries = d.entries[:to:to]
	}
	return err
}

func (d *driver) sync() error {
	err := d.w.Sync()
	if err == nil {
		d.durable = len(d.entries)
	}
	return err
}

// Whatever is appended, committed and rolled back, the directory holds exactly the files of the
// format, and every entry can be read back.
func TestWriterAgreesWithTheModel(t *testing.T) {
	for seed := range uint64(40) {
		d := newDriver(t, seed)
		d.stepAndCompare(t, seed, 150)
	}
}

func (d *driver) compare(t *testing.T, when string) {
	t.Helper()
	want, got := d.files(), d.fs.content(testDir)
	for name := range want {
		if got[name] != want[name] {
			t.Fatalf("%s: %s has %d bytes, want %d, or others", when, name,
				len(got[name]), len(want[name]))
		}
	}
	if len(got) != len(want) {
		t.Fatalf("%s: %d files, want %d:\n%s", when, len(got), len(want), d.fs)
	}
	if d.w.Next() != ledger.Seqno(len(d.entries)+1) {
		t.Fatalf("%s: next is %d after %d entries", when, d.w.Next(), len(d.entries))
	}
}

// readAll reads every entry from the writer and from the directory.
func (d *driver) readAll(t *testing.T) {
	t.Helper()
	dir, err := chunk.DirOptions{FS: d.fs}.Open(testDir)
	if err != nil || len(dir.Damaged()) > 0 || dir.Torn() != nil {
		t.Fatalf("reading back: %v %v %v", err, dir.Damaged(), dir.Torn())
	}
	expectEntries(t, d.w.ReadEntry, d.entries, "from the writer")
	expectEntries(t, dir.ReadEntry, d.entries, "from the directory")
	if _, err := d.w.ReadEntry(ledger.Seqno(len(d.entries) + 1)); !errors.Is(err,
		chunk.ErrNotFound) {
		t.Errorf("an entry that was never written: %v", err)
	}
	d.readRuns(t)
}

// readRuns reads the same entries in runs.
func (d *driver) readRuns(t *testing.T) {
	t.Helper()
	end := ledger.Seqno(len(d.entries))
	for first := ledger.Seqno(1); first <= end; {
		last, limit := first+ledger.Seqno(d.rng.IntN(20)), d.rng.IntN(2000)
		raw, to, err := d.w.ReadRun(first, last, limit)
		if err != nil || to < first || to > last {
			t.Fatalf("a run of %d to %d with %d bytes: up to %d, %v", first, last, limit, to, err)
		}
		if want := slices.Concat(d.entries[first-1 : to]...); string(raw) != string(want) ||
			to > first && len(raw) > limit {
			t.Fatalf("a run of %d to %d has %d bytes, not %d", first, to, len(raw), len(want))
		}
		first = to + 1
	}
	if _, _, err := d.w.ReadRun(end+1, end+2, 1000); !errors.Is(err, chunk.ErrNotFound) {
		t.Errorf("a run that was never written: %v", err)
	}
}

// After a power cut at any moment everything that was synced is there, and no file claims more than
// it has.
func TestPowerCutKeepsWhatWasSynced(t *testing.T) {
	for seed := range uint64(150) {
		d := newDriver(t, seed)
		for n := range 60 {
			if what, err := d.step(); err != nil {
				t.Fatalf("seed %d: %s: %v", seed, what, err)
			}
			checkCrash(t, d, fmt.Sprintf("seed %d step %d", seed, n))
		}
	}
}

func checkCrash(t *testing.T, d *driver, when string) {
	t.Helper()
	after := d.fs.crash(d.rng)
	dir := openUndamaged(t, after, when)
	if err := dir.Walk(1, func(chunk.Item) error { return nil }); err != nil {
		t.Fatalf("%s: another file than the newest lacks an end: %v\n%s", when, err, after)
	}
	expectEntries(t, dir.ReadEntry, d.entries[:d.durable], when, after)
}

// The same for a power cut inside an operation: each disk operation of the scenario is the last one
// once.
func TestPowerCutInsideAnOperation(t *testing.T) {
	for seed := range uint64(12) {
		for stop := range fixture.Rounds(t) {
			d := newDriver(t, seed)
			died := d.fs.cutAt(stop)
			for n := 0; n < 40 && !died(); n++ {
				if what, err := d.step(); err != nil && !errors.Is(err, errPowerCut) {
					t.Fatalf("seed %d: %s: %v", seed, what, err)
				}
			}
			if !died() {
				break
			}
			checkCrash(t, d, fmt.Sprintf("seed %d disk operation %d", seed, stop))
		}
	}
}

var errPowerCut = errors.New("power cut")

// expectEntries checks that a reader has these entries, from the first on.
func expectEntries(t *testing.T, read func(ledger.Seqno) ([]byte, error), entries [][]byte,
	when ...any) {
	t.Helper()
	for i, want := range entries {
		if got, err := read(ledger.Seqno(i + 1)); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("entry %d is another one: %v: %v", i+1, err, when)
		}
	}
}

// openUndamaged opens the directory on a disk.
func openUndamaged(t *testing.T, disk *memFS, when ...any) *chunk.Dir {
	t.Helper()
	dir := fixture.Must(chunk.DirOptions{FS: disk}.Open(testDir))(t, when...)
	if len(dir.Damaged()) > 0 {
		t.Fatalf("%v: damaged %v\n%s", when, dir.Damaged(), disk)
	}
	return dir
}

// stepAndCompare compares the writer with the model after each of some steps.
func (d *driver) stepAndCompare(t *testing.T, seed uint64, steps int) {
	t.Helper()
	for n := range steps {
		what, err := d.step()
		when := fmt.Sprintf("seed %d step %d: %s", seed, n, what)
		fixture.Check(t, err, when)
		d.compare(t, when)
	}
	d.readAll(t)
}
