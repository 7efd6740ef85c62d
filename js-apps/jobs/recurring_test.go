package jobs

import (
	"testing"
	"time"

	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// An upgrade brings other rules for the zone, while a job waits that the former ones have timed.
func TestNewRulesOfAZoneNeitherRepeatNorSkipATime(t *testing.T) {
	for _, c := range []struct {
		cron   string
		offset int // in hours; it was 2
		want   []string
	}{
		{"0 16 1 * *", 1, []string{"Jul 1 14:00", "Aug 1 15:00", "Sep 1 15:00"}},
		{"0 16,17 1 * *", 3, []string{"Jul 1 14:00", "Jul 1 14:01", "Aug 1 13:00"}},
	} {
		t.Run(c.cron, func(t *testing.T) {
			store := kv.NewMemory()
			defer store.Close()
			tx := store.Begin()
			defer tx.Release()
			r := fixture.Must(ParseRecurrence(c.cron, "Europe/Zurich"))(t)
			now := time.Date(2026, 6, 2, 0, 0, 0, 0, time.UTC)
			for _, want := range c.want {
				fixture.Check(t, Occurrences(tx)["/a"].Recur(tx, now, "/a", r))
				job, _ := Next(tx, Table, nil)
				job.Remove(tx)
				now, r.zone = time.UnixMilli(job.Due).UTC(), time.FixedZone("", c.offset*3600)
				fixture.Equal(t, now.Format("Jan 2 15:04"), want)
			}
		})
	}
}
