package scrub

import (
	"context"
	"slices"
	"time"
)

// BackupJob is how far one backup of an organisation reaches, as that organisation reports.
type BackupJob struct {
	MemberID string `json:"member_id"`
	Label    string `json:"label"`
	BackupEnd
	// IsRetired means that the backup was given up at Last. The record stays, because another node
	// may still have the report of an earlier run.
	IsRetired bool `json:"retired,omitempty"`
	// LostAt is when a run last found its place empty, in seconds since 1970; 0 for never.
	LostAt int64 `json:"lost_at,omitempty"`
}

// IsSameJob reports whether two records are about one backup.
func (j BackupJob) IsSameJob(other BackupJob) bool {
	return j.MemberID == other.MemberID && j.Label == other.Label
}

// ObserveJob records a job's report, and returns whether the job was known and not retired.
func (b *Backup) ObserveJob(job BackupJob) (wasKnown bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.IndexFunc(b.jobs, job.IsSameJob); i >= 0 {
		if wasKnown = !b.jobs[i].IsRetired; wasKnown {
			job.LostAt = max(job.LostAt, b.jobs[i].LostAt)
		}
		b.jobs = slices.Delete(b.jobs, i, i+1)
	}
	if b.jobs = append(b.jobs, job); len(b.jobs) > MaxListed {
		b.jobs = slices.DeleteFunc(b.jobs, leastNeeded(b.jobs).IsSameJob)
	}
	return wasKnown
}

// ObserveEmptyPlace records that a job has found its backup gone. It does nothing for a first run.
// hasRun is the job's own word that this is none.
func (b *Backup) ObserveEmptyPlace(job BackupJob, hasRun bool, now time.Time) (wasKnown bool) {
	jobs := b.Jobs()
	i := slices.IndexFunc(jobs, job.IsSameJob)
	if i >= 0 && jobs[i].IsRetired || i < 0 && !hasRun {
		return false
	}
	job.LostAt = now.Unix()
	return b.ObserveJob(job)
}

// leastNeeded returns a job of the organisation that has most, so that none can push out the
// others': a retired one, or else the one whose report came first.
func leastNeeded(jobs []BackupJob) BackupJob {
	count := map[string]int{}
	for _, job := range jobs {
		count[job.MemberID]++
	}
	weight := func(job BackupJob) int {
		if job.IsRetired {
			return 2*count[job.MemberID] + 1
		}
		return 2 * count[job.MemberID]
	}
	return slices.MaxFunc(jobs, func(x, y BackupJob) int { return weight(x) - weight(y) })
}

// Jobs returns those that have reported to this process.
func (b *Backup) Jobs() []BackupJob {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.jobs)
}

// UpdateJobs forgets the jobs of former members, and does for the others what DateEnd does.
func (b *Backup) UpdateJobs(ctx context.Context) {
	for _, job := range b.Jobs() {
		isMember, since := b.IsMember(job.MemberID), job.LacksSince
		if since == 0 && !job.IsRetired {
			if at, err := b.CommittedAt(ctx, job.Last+1); err == nil {
				since = at
			}
		}
		b.mu.Lock()
		if i := slices.Index(b.jobs, job); i >= 0 && isMember {
			b.jobs[i].LacksSince = since
		} else if i >= 0 {
			b.jobs = slices.Delete(b.jobs, i, i+1)
		}
		b.mu.Unlock()
	}
}
