package monitoring

import (
	"slices"
	"testing"
	"time"
)

func TestStorageRaisesAlerts(t *testing.T) {
	const day, now = 24 * 60, 10 * 24 * 60 // minutes
	of := func(value int) []scrapes { return []scrapes{{"ledger", now, value}} }
	backup := func(madeAt, lastScrape, committed int) database {
		return database{
			"concordat_backup_snapshot_timestamp_seconds": {{"ledger", lastScrape, madeAt * 60}},
			"concordat_backup_snapshot_seqno":             {{"ledger", lastScrape, 1000}},
			"concordat_ledger_committed_seqno":            of(committed),
		}
	}
	old := []string{"ConcordatBackupSnapshotOld ledger"}
	for name, c := range map[string]struct {
		series database
		want   []string
	}{
		"all is well": {database{
			"concordat_damaged_files": of(0), "concordat_index_holes": of(0),
			"concordat_index_lag_transactions": of(100_000),
			"concordat_keyring_loaded":         of(1), "concordat_keyring_stored": of(1),
			"concordat_keyring_subjects": of(199), "concordat_keyring_subjects_limit": of(300),
		}, nil},
		"many subjects": {database{
			"concordat_keyring_subjects": of(200), "concordat_keyring_subjects_limit": of(300),
		}, []string{"ConcordatKeyringFillsUp ledger"}},
		"damage":                {database{"concordat_damaged_files": of(1)}, []string{"ConcordatFileDamaged ledger"}},
		"no keyring":            {database{"concordat_keyring_loaded": of(0)}, []string{"ConcordatKeyringMissing ledger"}},
		"no file of it":         {database{"concordat_keyring_stored": of(0)}, []string{"ConcordatKeyringMissing ledger"}},
		"a hole":                {database{"concordat_index_holes": of(1)}, []string{"ConcordatIndexHasHoles ledger"}},
		"lag":                   {database{"concordat_index_lag_transactions": of(100_001)}, []string{"ConcordatIndexLags ledger"}},
		"a new snapshot":        {backup(4*day, now, 1e6), nil},
		"an old one, but quiet": {backup(day, now, 31_000), nil},
		"an old one":            {backup(day, now, 31_001), old},
		"a restart forgot it":   {backup(day, 2*day, 31_001), old},
	} {
		if got := activeAlerts(t, c.series, time.Unix(now*60, 0)); !slices.Equal(got, c.want) {
			t.Errorf("%s: the alerts are %q, want %q", name, got, c.want)
		}
	}
}
