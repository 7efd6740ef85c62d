// storage.go judges what the nodes know about their files, their indexes and the backup.

package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/storage/scrub"
)

// The limits, which docs/monitoring/alerts.yaml has too. A backup's snapshot must exceed both of
// its own, because an old one is good enough for a quiet service.
const (
	maxIndexLag       = 100_000
	maxBackupAge      = 48 * time.Hour // a daily job may miss one run
	maxSnapshotAge    = 7 * 24 * time.Hour
	maxSnapshotBehind = 30_000
)

func (f *Facts) fetchStorage(ctx context.Context, c *client.Client) error {
	var response struct{ Nodes []scrub.Report }
	err := c.GetJSON(ctx, "/node/network/storage", &response)
	if client.NotThere(err) { // CCF's nodes lack it
		return nil
	}
	f.Storage = response.Nodes
	return err
}

func (s *Summary) judgeStorage(f *Facts, now time.Time) {
	if len(f.Storage) == 0 {
		return
	}
	var lag uint64
	for _, r := range f.Storage {
		s.judgeFiles(&r)
		lag = max(lag, r.IndexLag)
	}
	untold := 0
	if s.Counts != nil {
		untold = s.Counts.Trusted - len(f.Storage)
	}
	isSettled := func(r scrub.Report) bool { return !r.Copying }
	if untold <= 0 && !slices.ContainsFunc(f.Storage, isSettled) {
		s.reportStorage("no node has verified the whole ledger yet",
			"wipe no disk, and bring back the files that the nodes' logs name, if any")
	}
	parts := []string{"no damage is known"}
	if len(s.Repairs) > 0 {
		parts[0] = escape.Plural(len(s.Repairs), "problem", "problems")
	}
	if untold > 0 {
		parts = append(parts, escape.Plural(untold, "node does", "nodes do")+" not report on storage")
	}
	if lag > 0 {
		parts = append(parts, "an index lags by "+escape.Plural(lag, "transaction", "transactions"))
	}
	if lag > maxIndexLag {
		s.reportStorage("an index lags", "wait if its node has just started, or check that node's disk and archive")
	}
	s.Storage = strings.Join(append(parts, s.judgeBackup(f.Storage, now)), "; ")
	if !s.judgeBackupJobs(f, now) {
		s.judgeBackupEnd(f.Storage, now)
	}
}

func (s *Summary) reportStorage(problem, remedy string) {
	s.report(NotReady, problem)
	s.Repairs = append(s.Repairs, problem+": "+remedy)
}

func (s *Summary) judgeFiles(r *scrub.Report) {
	node, explained := "node "+shortIDs([]string{r.NodeID}), false
	for _, file := range r.Damaged {
		format := "%s has no good copy of %s"
		switch {
		case file.Missing:
			format = "%s lacks %s"
		case file.Place == scrub.InArchive:
			format = "%s cannot read %s from the archive"
		}
		s.reportStorage(fmt.Sprintf(format, node, quote(file.Name)), file.Remedy())
		explained = explained || file.Place == scrub.InLedger || file.Place == scrub.InArchive
	}
	if !r.Whole && !r.Copying && !r.Elsewhere && !explained {
		s.reportStorage(node+" lacks a part of the ledger",
			"read its log, and check its archive and read-only directories")
	}
	for _, hole := range r.IndexHoles {
		s.reportStorage(fmt.Sprintf("the index of %s lacks entries %d to %d", node, hole[0], hole[1]),
			"bring back their ledger files from a follower or a backup")
	}
}

// judgeBackup describes the newest snapshot that any node knows to be in a backup.
func (s *Summary) judgeBackup(reports []scrub.Report, now time.Time) string {
	var newest *scrub.BackupSnapshot
	for _, r := range reports {
		if r.Backup != nil && (newest == nil || outranks(r.Backup, newest)) {
			newest = r.Backup
		}
	}
	if newest == nil {
		return "no backup has reported to the nodes"
	}
	age := max(now.Sub(time.Unix(int64(newest.SignedAt), 0)), 0)
	text := "the backup has no snapshot"
	if newest.Seqno > 0 {
		text = "the backup's newest snapshot is " + formatAge(age) + " old"
	}
	if !newest.FromArchive {
		text += ", as a client reports"
	}
	if age > maxSnapshotAge && newest.Behind > maxSnapshotBehind {
		s.Repairs = append(s.Repairs, text+": run `concordat backup run`, and read its last line")
		if newest.FromArchive { // a stranger must not decide the exit code
			s.report(NotReady, text)
		}
	}
	return text
}

// listBackupJobs returns each backup that has reported with an organisation's key, to any node.
func (f *Facts) listBackupJobs() (jobs []scrub.BackupJob) {
	for _, r := range f.Storage {
		for _, job := range r.BackupJobs {
			if i := slices.IndexFunc(jobs, job.IsSameJob); i < 0 {
				jobs = append(jobs, job)
			} else {
				jobs[i] = mergeReports(jobs[i], job)
			}
		}
	}
	return jobs
}

// judgeBackupJobs judges each of those backups by itself, and returns whether one has stopped.
func (s *Summary) judgeBackupJobs(f *Facts, now time.Time) (hasFound bool) {
	for _, job := range f.listBackupJobs() {
		owner := "member " + shortIDs([]string{job.MemberID})
		if o := f.Organisations.ByMember(job.MemberID); o != nil && o.Name != "" {
			owner = quote(o.Name)
		}
		name := fmt.Sprintf("the backup %s of %s", quote(job.Label), owner)
		if !job.IsRetired {
			s.judgeLoss(name, job.LostAt, now)
		}
		if !job.IsRetired && s.judgeEnd(name, job.BackupEnd, now,
			", or see `concordat backup retire --help` if it has ended for good") {
			hasFound = true
		}
	}
	return hasFound
}

// mergeReports returns the later of what two nodes know of one job, and a loss that either knows.
func mergeReports(a, b scrub.BackupJob) scrub.BackupJob {
	lostAt := max(a.LostAt, b.LostAt)
	if b.Last > a.Last || b.Last == a.Last && b.IsRetired {
		a = b
	}
	a.LostAt = lostAt
	return a
}

// lossShownFor is long enough for those who look at the status once a week.
const lossShownFor = 7 * 24 * time.Hour

// judgeLoss tells of a backup whose job has found its place empty.
func (s *Summary) judgeLoss(name string, lostAt int64, now time.Time) {
	if age := max(now.Sub(time.Unix(lostAt, 0)), 0); lostAt != 0 && age <= lossShownFor {
		problem := name + " was gone from its place " + formatAge(age) + " ago"
		s.report(Notice, problem)
		s.Repairs = append(s.Repairs,
			problem+": check that its disk is mounted, and that nothing removes its files")
	}
}

// judgeBackupEnd judges the longest backup, for the sake of jobs that report without a key.
func (s *Summary) judgeBackupEnd(reports []scrub.Report, now time.Time) {
	var longest scrub.BackupEnd
	for _, r := range reports {
		if r.BackupEnd != nil && r.BackupEnd.Last > longest.Last {
			longest = *r.BackupEnd
		}
	}
	s.judgeEnd("the backup", longest, now, "")
}

// judgeEnd notices a backup job that has died, by the age of the first commit that it lacks.
// Nothing proves a report, so that changes no exit code.
func (s *Summary) judgeEnd(name string, end scrub.BackupEnd, now time.Time, advice string) bool {
	age := now.Sub(time.Unix(int64(end.LacksSince), 0))
	if end.LacksSince == 0 || age <= maxBackupAge {
		return false
	}
	problem := name + " lacks a commit of " + formatAge(age) + " ago"
	s.report(Notice, problem)
	s.Repairs = append(s.Repairs, problem+": check the job that runs `concordat backup run`"+advice)
	return true
}

// outranks prefers an archive's word to a client's, and then the newer snapshot.
func outranks(a, b *scrub.BackupSnapshot) bool {
	if a.FromArchive != b.FromArchive {
		return a.FromArchive
	}
	return a.Seqno > b.Seqno
}

func formatAge(age time.Duration) string {
	switch hours := int(age.Hours()); {
	case hours >= 48:
		return escape.Plural(hours/24, "day", "days")
	case hours >= 2:
		return escape.Plural(hours, "hour", "hours")
	}
	return escape.Plural(int(age.Minutes()), "minute", "minutes")
}
