package monitor

import (
	"concordat/ledger/kv"
	"concordat/node/storage/scrub"
)

func damagedFiles(r *scrapeState) []sample {
	n := map[string]uint64{
		string(scrub.InLedger): 0, string(scrub.InArchive): 0, string(scrub.InSnapshots): 0,
		string(scrub.InModels): 0,
	}
	for _, f := range r.storage.Damaged {
		n[string(f.Place)]++
	}
	return samplesByLabel(n)
}

// backupSeries makes a series that exists once a backup has named its newest snapshot.
func backupSeries(f func(*scrub.BackupSnapshot) uint64) sampleReader {
	return func(r *scrapeState) []sample {
		if r.storage.Backup == nil {
			return nil
		}
		return []sample{newSample(float64(f(r.storage.Backup)))}
	}
}

// baseSeries makes a series of the gauges of the state's base.
func baseSeries(f func(kv.BaseGauges) float64) sampleReader {
	return func(r *scrapeState) []sample {
		if r.ledger == nil {
			return nil
		}
		return []sample{newSample(f(r.Node.StateSizes().Base))}
	}
}

func stateStalls(r *scrapeState) []sample {
	if r.ledger == nil {
		return nil
	}
	g := r.Node.StateSizes().Base
	return []sample{newSample(g.Paused.Seconds(), "debt"), newSample(g.Stalled.Seconds(), "disk")}
}

func backupLast(r *scrapeState) []sample {
	if r.storage.BackupEnd == nil {
		return nil
	}
	return []sample{newSample(float64(r.storage.BackupEnd.Last))}
}

// backupJobsLast shows a retired job as complete, which hides what other nodes still say of it.
func backupJobsLast(r *scrapeState) (samples []sample) {
	for _, job := range r.storage.BackupJobs {
		if job.IsRetired {
			job.Last = r.ledger.Committed().Seqno
		}
		samples = append(samples, newSample(float64(job.Last), job.MemberID, job.Label))
	}
	return samples
}
