package jobs

import (
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
)

func TestTheTimesOfARecurrence(t *testing.T) {
	const zurich = "Europe/Zurich"
	// Each list has an instant, and the times that follow it, in UTC.
	for _, c := range []struct{ cron, zone, times string }{
		{"0 16 * * *", zurich, "2026-03-28T00:00 2026-03-28T15:00 2026-03-29T14:00 2026-03-30T14:00"},
		{"0 16 * * *", zurich, "2026-10-24T00:00 2026-10-24T14:00 2026-10-25T15:00 2026-10-26T15:00"},
		{"30 2 * * *", zurich, "2026-03-28T01:30 2026-03-29T01:00 2026-03-30T00:30"},
		{"30 2 * * *", zurich, "2026-10-24T00:30 2026-10-25T00:30 2026-10-26T01:30"},
		{"30 2 * * *", zurich, "2026-10-25T01:10 2026-10-26T01:30"},
		{"30 * * * *", zurich, "2026-10-24T23:30 2026-10-25T00:30 2026-10-25T01:30 2026-10-25T02:30"},
		{"30 * * * *", zurich, "2026-03-29T00:00 2026-03-29T00:30 2026-03-29T01:30"},
		{"0,30 2,3 * * *", zurich, "2026-03-29T00:00 2026-03-29T01:00 2026-03-29T01:30"},
		{"0 * * * sat", "America/Santiago", "2025-04-06T02:00 2025-04-06T03:00 2025-04-12T04:00"},
		{"0 0 * * *", "America/Santiago", "2025-09-06T04:00 2025-09-07T04:00 2025-09-08T03:00"},
		{"0 9 * * MON-fri", "Pacific/Kiritimati", "2026-01-01T00:00 2026-01-01T19:00 2026-01-04T19:00"},
		{"*/25,1 0 1 jan *", "UTC", "2026-01-01T00:00 2026-01-01T00:01 2026-01-01T00:25 2026-01-01T00:50 2027-01-01T00:00"},
		{"0 0 6 * 7", "UTC", "2026-01-01T00:00 2026-01-04T00:00 2026-01-06T00:00 2026-01-11T00:00"},
		{"0 0 29 2 */7", "UTC", "2088-02-29T00:00 2128-02-29T00:00"},
	} {
		const layout = "2006-01-02T15:04"
		r, times := fixture.Must(ParseRecurrence(c.cron, c.zone))(t), strings.Fields(c.times)
		for i, want := range times[1:] {
			after := fixture.Must(time.Parse(layout, times[i]))(t)
			fixture.Equal(t, r.Next(after).UTC().Format(layout), want, c.cron)
		}
	}
}

func TestAWrongRecurrenceIsRefused(t *testing.T) {
	for cron, want := range map[string]string{
		"": "must have", "@daily": "must have", "0 0 16 * * *": "must have", "60 * * * *": "minute",
		"* 24 * * *": "hour", "* * 0 * *": "day of the month", "* * * 13 *": "month",
		"* * * * fri-mon": "rising", "*/0 * * * *": "minute", "*/90 * * * *": "minute",
		"5/2 * * * *": "minute", "1,,2 * * * *": "minute", "-1 * * * *": "minute",
		"0 0 L * *": "day of the month", "0 0 30 2 *": "do not have",
		strings.Repeat("1,", maxCronBytes) + "1 * * * *": "must have",
	} {
		fixture.Fails(t, fixture.Err(ParseRecurrence(cron, "UTC")), want, cron)
	}
	fixture.Fails(t, fixture.Err(ParseRecurrence("* * * * *", "Local")), "time zone")
}

// Whatever is accepted has a next time, which is the same from each instant before it.
func FuzzRecurrence(f *testing.F) {
	f.Add("30 2 * * sun", "Europe/Zurich", uint32(1774746000))
	f.Add("1-5/2,7 * 30 dec *", "Pacific/Apia", uint32(1325000000))
	f.Fuzz(func(t *testing.T, cron, zone string, seconds uint32) {
		r, err := ParseRecurrence(cron, zone)
		if err != nil {
			return
		}
		after := time.Unix(int64(seconds), 0)
		if next := r.Next(after); !next.After(after) || !r.Next(next.Add(-1)).Equal(next) {
			t.Errorf("%v follows %v", next, after)
		}
	})
}
