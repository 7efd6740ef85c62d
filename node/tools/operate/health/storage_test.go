package health

import (
	"strings"
	"testing"
	"time"

	"concordat/node/storage/scrub"
	"concordat/tests/fixture"
)

func TestJudgeStorage(t *testing.T) {
	type report = scrub.Report
	now := time.Unix(1_800_000_000, 0)
	backup := func(seqno uint64, days int, behind uint64) report {
		return report{Whole: true, Backup: &scrub.BackupSnapshot{
			Seqno: seqno, SignedAt: uint64(now.Unix()) - uint64(days)*86400, Behind: behind,
			FromArchive: true,
		}}
	}
	claimed := backup(6, 0, 0)
	claimed.Backup.FromArchive = false
	damaged := func(place scrub.Place, missing bool) report {
		file := scrub.File{Name: "f", Place: place, Missing: missing}
		return report{NodeID: "n", Whole: true, Damaged: []scrub.File{file}}
	}
	for _, c := range []struct {
		reports  []report
		severity Severity
		want     string
	}{
		{[]report{{Whole: true}, {Copying: true}}, None, "no damage is known; no backup has reported"},
		{[]report{{Elsewhere: true}}, None, "1 node does not report"},
		{[]report{{Copying: true}}, None, "1 node does not report"},
		{[]report{{Copying: true}, {Copying: true}}, NotReady, "no node has verified the whole ledger"},
		{[]report{{Whole: true}, {NodeID: "n"}}, NotReady, "node n… lacks a part of the ledger"},
		{[]report{damaged(scrub.InLedger, true)}, NotReady, "node n… lacks f: copy the files"},
		{[]report{damaged(scrub.InArchive, false)}, NotReady, "cannot read f from the archive: check"},
		{[]report{damaged(scrub.InSnapshots, false)}, NotReady, "trigger_snapshot"},
		{[]report{damaged(scrub.InModels, false)}, NotReady, "no good copy of f: copy it from a backup into models"},
		{[]report{{Whole: true, IndexHoles: [][2]uint64{{3, 9}}}}, NotReady, "lacks entries 3 to 9"},
		{[]report{{Whole: true, IndexLag: maxIndexLag}}, None, "an index lags by"},
		{[]report{{Whole: true, IndexLag: maxIndexLag + 1}}, NotReady, "an index lags: wait"},
		{[]report{backup(5, 90, maxSnapshotBehind)}, None, "snapshot is 90 days old"},
		{[]report{backup(5, 8, 1e6)}, NotReady, "8 days old: run `concordat backup run`"},
		{[]report{backup(5, 8, 1e6), backup(6, 1, 1e6)}, None, "24 hours old"},
		{[]report{{Whole: true, Backup: &scrub.BackupSnapshot{Behind: 1e6}}}, None, "has no snapshot, as a client reports: run"},
		{[]report{claimed, backup(5, 8, 1e6), claimed}, NotReady, "8 days old: run"},
	} {
		s := &Summary{Counts: &Counts{Trusted: 2}}
		s.judgeStorage(&Facts{Storage: c.reports}, now)
		fixture.Equal(t, s.Severity, c.severity, c.want)
		fixture.Contains(t, s.Storage+"\n"+strings.Join(s.Repairs, "\n"), c.want)
	}
}

func TestADeadBackupJobIsNoticedByItsFirstMissingCommit(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	judge := func(ends ...scrub.BackupEnd) string {
		var f Facts
		for _, end := range ends {
			f.Storage = append(f.Storage, scrub.Report{Whole: true, BackupEnd: &end})
		}
		s := new(Summary)
		s.judgeStorage(&f, now)
		return s.Problem
	}
	dead := scrub.BackupEnd{Last: 9, LacksSince: uint64(now.AddDate(0, 0, -3).Unix())}
	fixture.Equal(t, judge(dead), "the backup lacks a commit of 3 days ago")
	fixture.Equal(t, judge(scrub.BackupEnd{Last: 9}), "", "an idle service")
	fixture.Equal(t, judge(dead, scrub.BackupEnd{Last: 11, LacksSince: uint64(now.Unix())}), "")
}

func TestALiveBackupJobHidesNoDeadOne(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	live := scrub.BackupEnd{Last: 11}
	judge := func(jobs ...scrub.BackupJob) string { // each is the word of another node
		var f Facts
		for _, job := range jobs {
			f.Storage = append(f.Storage,
				scrub.Report{Whole: true, BackupEnd: &live, BackupJobs: []scrub.BackupJob{job}})
		}
		s := new(Summary)
		s.judgeStorage(&f, now)
		return s.Problem
	}
	job := func(member, label string) scrub.BackupJob {
		return scrub.BackupJob{MemberID: member, Label: label, BackupEnd: live}
	}
	dead := job("aa", "tape")
	dead.BackupEnd = scrub.BackupEnd{Last: 9, LacksSince: uint64(now.AddDate(0, 0, -3).Unix())}
	const problem = "the backup tape of member aa… lacks a commit of 3 days ago"
	fixture.Equal(t, judge(dead, job("aa", "cloud")), problem)
	fixture.Equal(t, judge(job("bb", "tape"), dead), problem, "another member's label")
	fixture.Equal(t, judge(dead, job("aa", "tape")), "", "it has told another node since")
	retired := dead
	retired.IsRetired = true
	fixture.Equal(t, judge(dead, retired)+judge(retired, dead), "")
}
