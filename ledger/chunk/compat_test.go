package chunk_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// chunkSize is the chunk size in the configuration of the recorded services: "20KB".
const chunkSize = 20 << 10

// recordedServices lists the ledgers that a CCF of the current version wrote.
func recordedServices(t *testing.T) []string {
	t.Helper()
	dirs := slices.DeleteFunc(ledgerDirs(t), func(dir string) bool {
		return !strings.Contains(dir, "ccf-services")
	})
	if len(dirs) == 0 {
		t.Fatal("the recordings have no services")
	}
	return dirs
}

func isSignature(t *testing.T, raw []byte) bool {
	t.Helper()
	e := fixture.Must(ledger.ParseEntry(raw))(t)
	return slices.ContainsFunc(e.Public.Writes, func(m ledger.MapWrites) bool {
		return m.Name == "public:ccf.internal.signatures"
	})
}

// segments cuts a ledger after every signature.
func segments(t *testing.T, dir string) (all [][]byte) {
	t.Helper()
	d := fixture.Must(chunk.OpenDir(dir))(t)
	var segment []byte
	err := d.Entries(func(_ uint64, raw []byte) error {
		segment = append(segment, raw...)
		if isSignature(t, raw) {
			all = append(all, segment)
			segment = nil
		}
		return nil
	})
	if err != nil || len(segment) > 0 {
		t.Fatalf("%d bytes after the last signature, %v", len(segment), err)
	}
	return all
}

func readDir(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	for _, e := range fixture.Must(os.ReadDir(dir))(t) {
		files[e.Name()] = fixture.File(t, dir, e.Name())
	}
	return files
}

func compareDirs(t *testing.T, got, want map[string][]byte) {
	t.Helper()
	fixture.SlicesEqual(t, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)), "files")
	for name := range want {
		fixture.SlicesEqual(t, got[name], want[name], name, "differs")
	}
}

// Writing the entries of a recorded service again, segment by segment, gives the files that CCF
// left: names, tables, all bytes.
func TestWriterMakesTheFilesOfCCF(t *testing.T) {
	for _, dir := range recordedServices(t) {
		t.Run(filepath.Base(filepath.Dir(dir)), func(t *testing.T) {
			own := filepath.Join(t.TempDir(), "ledger")
			w := fixture.Must(chunk.Open(own, chunk.Options{}))(t)
			for _, segment := range segments(t, dir) {
				fixture.Check(t, w.Append(segment))
				fixture.Check(t, w.Commit(w.Next()-1))
			}
			fixture.Check(t, w.Close())
			want := readDir(t, dir)
			maps.DeleteFunc(want, func(name string, _ []byte) bool {
				return strings.HasSuffix(name, ".ignored")
			})
			compareDirs(t, readDir(t, own), want)
		})
	}
}

// forced lists the signatures of the recorded services that end a chunk for another reason than its
// size: a snapshot that was due or forced (so at every opening), or a request by the members.
var forced = map[string][]uint64{
	"aborted_recovery":  {10, 25, 36, 42, 47, 49},
	"owner_p256":        {7, 21},
	"recover_twice_log": {12, 39, 41, 55},
	"rollback_trio":     {7, 12, 28},
	"solo_js":           {60, 68, 75, 122},
	"trio_log":          {15, 70, 114, 115},
}

// The rotation rule gives the flag of every signature that CCF wrote.
func TestRotationAgreesWithCCF(t *testing.T) {
	for _, dir := range recordedServices(t) {
		name := filepath.Base(filepath.Dir(dir))
		d := fixture.Must(chunk.OpenDir(dir))(t)
		rotation := chunk.Rotation{ChunkSize: chunkSize}
		var others []uint64
		err := d.Entries(func(seqno uint64, raw []byte) error {
			flagged := flagsOf(raw)&ledger.FlagChunkAfter != 0
			if due := isSignature(t, raw) && rotation.Due(); due && !flagged {
				t.Errorf("%s: %d ends no chunk though it is due", name, seqno)
			} else if flagged && !due {
				others = append(others, seqno)
			}
			rotation.Add(flagsOf(raw), uint64(len(raw)))
			return nil
		})
		if err != nil || !slices.Equal(others, forced[name]) {
			t.Errorf("%s: chunks ended for other reasons at %v, want %v, %v", name,
				others, forced[name], err)
		}
	}
}

// Files that CCF left while it ran: torn files, files of a running recovery, chunks that are
// complete but not committed.
func TestDirReadsFilesOfAServiceUnderWay(t *testing.T) {
	for _, c := range []struct {
		dir         string
		recovery    bool
		first, last ledger.Seqno
		torn        bool
	}{
		{"rollback_trio/ledger_old_primary", false, 13, 25, false},
		{"trio_log/ledger_killed_primary", false, 1, 0, false},
		{"aborted_recovery/midway/0_torn_before_recovery", false, 26, 29, true},
		{"aborted_recovery/midway/1_after_aborted_attempt", true, 26, 31, false},
		{"aborted_recovery/midway/1_after_aborted_attempt", false, 0, 0, false},
		{"recover_twice_log/midway/0_before_recovery/ledger", false, 42, 0, false},
		{"recover_twice_log/midway/1_one_share/ledger", true, 44, 0, false},
	} {
		path := fixture.Dir(t, "ccf-services", c.dir)
		d, err := chunk.DirOptions{Recovery: c.recovery}.Open(path)
		fixture.Check(t, err, c.dir)
		n := d.First()
		err = d.Entries(func(seqno uint64, _ []byte) error {
			fixture.Equal(t, seqno, n, c.dir, "after", n-1)
			n++
			return nil
		})
		if err != nil || d.First() != c.first || len(d.Damaged()) > 0 ||
			(d.Torn() != nil) != c.torn {
			t.Errorf("%s: from %d: %v, damaged %v, torn %v", c.dir, d.First(), err,
				d.Damaged(), d.Torn())
		}
		if c.last != 0 && d.Last() != c.last || c.first != 0 && d.Last() < c.first {
			t.Errorf("%s: ends with %d, want %d", c.dir, d.Last(), c.last)
		}
	}
}

// Dir finds in each file what an independent parser found.
func TestDirAgreesWithIndependentParser(t *testing.T) {
	type file struct {
		File    string       `json:"file"`
		Entries uint64       `json:"entries"`
		First   ledger.Seqno `json:"first"`
		Last    ledger.Seqno `json:"last"`
		Size    int64        `json:"size"`
		Table   int64        `json:"positions_offset"`
	}
	var vectors struct {
		Ledgers map[string]struct {
			Chunks []file `json:"chunks"`
		} `json:"ledgers"`
	}
	fixture.JSON(t, &vectors, "ccf-ledgers", "vectors.json")
	for name, want := range vectors.Ledgers {
		d := fixture.Must(chunk.OpenDir(fixture.Dir(t, "ccf-ledgers", name, "ledger")))(t)
		var got []file
		for _, i := range d.Chunks() {
			f := file{
				File: i.Name.String(), Entries: i.Entries(), First: i.First,
				Last: i.Last, Size: i.Size,
			}
			if i.Complete {
				f.Table = i.Size - 4*int64(i.Entries())
			}
			got = append(got, f)
		}
		fixture.SlicesEqual(t, got, want.Chunks, name)
	}
}
