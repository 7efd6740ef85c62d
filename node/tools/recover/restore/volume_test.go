package restore

import (
	"testing"
	"time"

	"concordat/tests/fixture"
)

func TestASignatureFromTheFutureBlocksNoRecovery(t *testing.T) {
	askedAt := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	now := askedAt.Add(time.Hour)
	for later, want := range map[time.Duration]bool{
		-time.Minute: false, time.Minute: true, time.Hour: true, 365 * 24 * time.Hour: false,
	} {
		fixture.Equal(t, hasGrownSince(askedAt, askedAt.Add(later), now), want, later)
	}
}
