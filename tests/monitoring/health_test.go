package monitoring

import (
	"slices"
	"testing"
	"time"
)

func TestStallsRaiseOneAlert(t *testing.T) {
	const now = 10 // minutes
	const own = "concordat_node_stalled_seconds/part/disk"
	const seen = "concordat_consensus_peer_stalled_seconds/part/disk/peer/h"
	of := func(value int) []scrapes { return []scrapes{{"ledger", now, value}} }
	commits := func(wait int) database {
		return database{
			"concordat_consensus_commit_wait_seconds":    of(wait),
			"concordat_consensus_commit_timeout_seconds": of(6),
		}
	}
	stuck, peerStuck := "ConcordatNodeStuck ledger", "ConcordatPeerStuck ledger"
	for name, c := range map[string]struct {
		series database
		want   []string
	}{
		"the node says it":    {database{own: of(9)}, []string{stuck}},
		"the primary says it": {database{seen: of(9)}, []string{peerStuck}},
		"both say it": {
			database{own: of(9), seen: of(9), "concordat_node_owner/owner/bob/host/h": of(1)},
			[]string{stuck},
		},
		"two nodes": {
			database{own: of(9), seen: of(9), "concordat_node_owner/owner/bob/host/g": of(1)},
			[]string{stuck, peerStuck},
		},
		"a condition": {
			database{"concordat_node_condition/code/DiskFull": of(1)},
			[]string{"ConcordatNodeRefusesWork ledger"},
		},
		"commits in time": {commits(6), nil},
		"late commits":    {commits(7), []string{"ConcordatCommitsLate ledger"}},
	} {
		if got := activeAlerts(t, c.series, time.Unix(now*60, 0)); !slices.Equal(got, c.want) {
			t.Errorf("%s: the alerts are %q, want %q", name, got, c.want)
		}
	}
}

func TestABackupThatLacksAnOldCommitRaisesAnAlert(t *testing.T) {
	const now = 3 * 24 * 60 // minutes
	for committed, want := range map[int][]string{9: nil, 11: {"ConcordatBackupLacksCommits ledger"}} {
		expectAlerts(t, activeAlerts(t, database{
			"concordat_backup_last_seqno":      {{"ledger", 60, 9}}, // until its node restarted
			"concordat_ledger_committed_seqno": {{"ledger", now, committed}},
		}, time.Unix(now*60, 0)), want)
	}
}

func TestABackupJobThatWorksHidesNoStoppedOne(t *testing.T) {
	const now = 3 * 24 * 60 // minutes
	for elsewhere, want := range map[int][]string{9: {"ConcordatBackupJobStopped ledger"}, 11: nil} {
		expectAlerts(t, activeAlerts(t, database{
			"concordat_backup_job_last_seqno/member/a/backup/tape": {
				{"ledger", now, 9}, {"ledger", now, elsewhere},
			},
			"concordat_backup_job_last_seqno/member/a/backup/cloud": {{"ledger", now, 11}},
			"concordat_backup_last_seqno":                           {{"ledger", now, 11}},
			"concordat_ledger_committed_seqno":                      {{"ledger", now, 11}},
		}, time.Unix(now*60, 0)), want)
	}
}

func expectAlerts(t *testing.T, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("the alerts are %q, want %q", got, want)
	}
}
