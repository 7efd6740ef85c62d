package boot

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// recorded was recovered twice. Its services begin at 1, 44 and 68, and open in the files that
// begin at 3, 50 and 70.
const recorded = "ccf-services/recover_twice_log"

// layout maps the first seqno of each recorded file to "" (in place), "-" (missing), ".recovery"
// (marked), or a folder in set-aside. A file that it does not name is like the one before.
type layout map[ledger.Seqno]string

func (l layout) write(t *testing.T, snapshots ...string) *Folders {
	f := &Folders{Ledger: t.TempDir(), Snapshots: []string{t.TempDir()}}
	place := ""
	for _, file := range fixture.Must(listFiles(fixture.Dir(t, recorded, "ledger")))(t) {
		if p, ok := l[file.name.First]; ok {
			place = p
		}
		folder, marked := strings.CutSuffix(place, ".recovery")
		if folder == "-" {
			continue
		} else if folder != "" {
			folder = filepath.Join("set-aside", folder)
		}
		file.name.Recovery = marked
		fixture.Check(t, os.MkdirAll(filepath.Join(f.Ledger, folder), 0o755))
		fixture.Write(t, filepath.Join(f.Ledger, folder, file.name.String()),
			fixture.File(t, file.path))
	}
	for _, name := range snapshots {
		fixture.Write(t, filepath.Join(f.Snapshots[0], name),
			fixture.Read(t, recorded, "snapshots", name))
	}
	return f
}

func contents(t *testing.T, dir string) map[string]string {
	all := map[string]string{}
	fixture.Check(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			all[path] = string(fixture.File(t, path))
		}
		return err
	}))
	return all
}

func read(t *testing.T, f *Folders) *Disk {
	d := readDisk(t.Context(), f, fixture.Quiet)
	t.Cleanup(d.close)
	return d
}

func TestThePositionAfterAPowerCut(t *testing.T) {
	const snapshot55, snapshot77 = "snapshot_55_56.committed", "snapshot_77_78.committed"
	for name, c := range map[string]struct {
		files           layout
		snapshots       []string
		recoveries      uint64
		position, floor ledger.Seqno
	}{
		"in an open service":                     {layout{}, nil, 2, 89, 89},
		"with snapshots":                         {layout{}, []string{snapshot55, snapshot77}, 2, 89, 89},
		"in a successor":                         {layout{44: ".recovery", 50: "-"}, nil, 0, 43, 43},
		"in a successor without marks":           {layout{50: "-"}, nil, 0, 43, 43},
		"in a successor that it joined":          {layout{56: ".recovery", 70: "-"}, nil, 1, 67, 67},
		"after an opening, with marks":           {layout{56: ".recovery"}, nil, 2, 89, 89},
		"while the marks went":                   {layout{68: ".recovery", 78: ""}, nil, 2, 89, 89},
		"after a join moved the end":             {layout{78: "1"}, nil, 2, 89, 89},
		"after a join moved all":                 {layout{1: "1"}, nil, 2, 89, 89},
		"while a join moved files":               {layout{70: "1", 78: ""}, nil, 2, 89, 89},
		"after a join moved marked files":        {layout{56: "3.recovery", 70: "-"}, nil, 1, 67, 67},
		"before the files of a snapshot came":    {layout{35: "-", 78: ""}, []string{snapshot77}, 2, 89, 89},
		"with a snapshot of the service before":  {layout{1: "-", 56: ""}, []string{snapshot55}, 2, 89, 89},
		"with a signature that follows a gap":    {layout{35: "-", 42: "1", 44: "-"}, nil, 0, 34, 43},
		"with a later service that follows one":  {layout{42: "-", 44: "1", 68: "-"}, nil, 0, 41, 67},
		"with an unopened one that follows one":  {layout{42: "-", 44: "1", 50: "-"}, nil, 0, 41, 41},
		"with a snapshot that the ledger misses": {layout{68: "-"}, []string{snapshot77}, 1, 67, 67},
	} {
		t.Run(name, func(t *testing.T) {
			f := c.files.write(t, c.snapshots...)
			before := contents(t, f.Ledger)
			d := read(t, f)
			fixture.Check(t, d.err)
			fixture.Equal(t, d.position.Recoveries, c.recoveries)
			fixture.Equal(t, d.position.Seqno, c.position)
			fixture.Equal(t, d.floor.Seqno, c.floor)
			fixture.DeepEqual(t, contents(t, f.Ledger), before, "reading changes no file")

			fixture.Check(t, d.Restore())
			fixture.Equal(t, len(contents(t, f.Ledger)), len(before), "no file is deleted")
			fixture.Equal(t, fixture.Must(chunk.OpenDir(f.Ledger))(t).Last(), c.position)
			var o chunk.Options
			if d.snapshot != nil {
				o.GapsThrough = d.snapshot.seqno
			}
			fixture.Check(t, fixture.Must(chunk.Recover(f.Ledger, c.position, o))(t).Close())
			again := read(t, f)
			fixture.Equal(t, again.position, d.position)
			fixture.Equal(t, again.floor, d.floor)
		})
	}
}

func TestTheNewestSnapshotSparesTheFilesBeforeIt(t *testing.T) {
	f := layout{}.write(t, "snapshot_55_56.committed", "snapshot_77_78.committed")
	flipByte(t, filepath.Join(f.Ledger, "ledger_70-77.committed"))
	d := read(t, f)
	fixture.Check(t, d.err)
	fixture.Equal(t, filepath.Base(d.Snapshot()), "snapshot_77_78.committed")
}

// No node would unseal the secret in a successor that began with it.
func TestASuccessorAvoidsAnOutdatedSnapshot(t *testing.T) {
	fixture.Equal(t, read(t, layout{}.write(t, "snapshot_55_56.committed")).Snapshot(), "")
}

func flipByte(t *testing.T, path string) {
	b := fixture.File(t, path)
	b[len(b)/2] ^= 1
	fixture.Write(t, path, b)
}

func TestADamagedLedgerHasNoPosition(t *testing.T) {
	flipped := layout{}.write(t)
	flipByte(t, filepath.Join(flipped.Ledger, "ledger_3-12.committed"))
	for _, f := range []*Folders{flipped, layout{56: "-", 68: ""}.write(t)} {
		d := read(t, f)
		fixture.Equal(t, d.isDamaged(), true)
		fixture.Equal(t, d.floor, Position{})
		fixture.Equal(t, d.position.Recoveries, 2, "it still knows its service")
		fixture.Equal(t, len(d.files.salvageAddresses(t.Context())) > 0, true, "and where to ask")
	}
	fixture.Fails(t, read(t, layout{1: "-"}.write(t)).err, errNoLedger)
}

func TestTheLeftoversOfAnotherLedgerAreNoFloor(t *testing.T) {
	f := layout{44: "-"}.write(t)
	fixture.Check(t, os.CopyFS(filepath.Join(f.Ledger, "set-aside", "1"),
		os.DirFS(fixture.Dir(t, "ccf-services/aborted_recovery", "ledger"))))
	d := read(t, f)
	fixture.Equal(t, d.position.Seqno, 43)
	fixture.Equal(t, d.floor, d.position)
}
