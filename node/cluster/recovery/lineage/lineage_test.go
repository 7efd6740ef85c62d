package lineage

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

// twice copies the ledger of a service that CCF recovered twice, and returns its services.
func twice(t *testing.T) (dir string, d *chunk.Dir, l Lineage) {
	dir = t.TempDir()
	fixture.Check(t, os.CopyFS(dir,
		os.DirFS(fixture.Dir(t, "ccf-services", "recover_twice_log", "ledger"))))
	d = fixture.Must(chunk.OpenDir(dir))(t)
	return dir, d, ReadLedger(d)
}

func TestServicesOfALedger(t *testing.T) {
	_, _, l := twice(t)
	cert := fixture.Read(t, "ccf-services", "recover_twice_log", "common", "service_cert.pem")
	fixture.Equal(t, len(l), 3)
	fixture.Equal(t, l.Newest(), Service{2, KeyOf(string(cert))})
	fixture.Equal(t, l[:2].Lacks(l), true)
	fixture.Equal(t, l.Lacks(l[:2]), false)
}

// The files of the newest service are where a recovery does not read them.
func TestLeftoversShowAnOpenedService(t *testing.T) {
	for _, place := range []string{
		"%.recovery", "%.recovery.ignored", "prefetched/%", "set-aside/1/prefetched/%",
	} {
		dir, d, all := twice(t)
		for _, file := range slices.Backward(d.Chunks()) {
			_, begins := serviceRow(fixture.Must(d.Parse(file.First))(t))
			to := filepath.Join(dir, strings.Replace(place, "%", file.Name.String(), 1))
			fixture.Check(t, os.MkdirAll(filepath.Dir(to), 0o755))
			fixture.Check(t, os.Rename(file.Path, to))
			if begins && len(ReadLedger(fixture.Must(chunk.OpenDir(dir))(t))) == 2 {
				break
			}
		}
		d = fixture.Must(chunk.OpenDir(dir))(t)
		left := fixture.Must(ScanLeftovers(t.Context(), dir, d))(t)
		fixture.SlicesEqual(t, ReadLedger(d), all[:2], place)
		fixture.Equal(t, left.Newest, all.Newest(), place)
		fixture.Equal(t, left.Supersedes(all[:2]) && !left.Supersedes(all), true, place)
		fixture.Equal(t, len(left.Signed), 1, place)
		fixture.Equal(t, left.Signed[all.Newest().Key].Seqno > d.Last(), true, place)
	}
}

func TestOnlyAnOpenServiceCounts(t *testing.T) {
	for status, want := range map[string]uint64{
		"Recovering": 0, "WaitingForRecoveryShares": 0, "Open": 4,
	} {
		row := snapshot.Item{Value: []byte(`{"recovery_count":4,"cert":"","status":"` + status + `"}`)}
		var left Leftovers
		left.AddSnapshot(&snapshot.State{Maps: []snapshot.Map{
			{Name: tables.ServiceInfoTable, Items: []snapshot.Item{row}},
		}}, "file")
		fixture.Equal(t, left.Newest.Generation, want, status)
	}
}

func TestALongLineageKeepsBothEnds(t *testing.T) {
	var l Lineage
	for i := range uint64(Max + 1) {
		l = l.With(Service{Generation: i})
		short := l.Abridged()
		fixture.Equal(t, len(short), min(len(l), Max))
		fixture.Equal(t, [2]Service{short[0], short.Newest()}, [2]Service{l[0], l.Newest()})
	}
}
