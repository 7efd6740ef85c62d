package gov

import (
	"testing"
	"time"

	"concordat/tests/fixture"
)

func TestAPeriodBecomesADate(t *testing.T) {
	now := time.Date(2027, 1, 1, 13, 0, 0, 5, time.FixedZone("", 3600))
	for word, want := range map[string]string{
		"30d": "2027-01-31T12:00:00Z", "90s": "2027-01-01T12:01:30Z", "2027-01-31": "2027-01-31",
		"-1h": "-1h", "-1d": "-1d", "d": "d", "30": "30",
	} {
		fixture.Equal(t, resolvePeriod(word, now), want)
	}
}
