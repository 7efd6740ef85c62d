package health

import (
	"testing"

	"concordat/tests/fixture"
)

// An operator who is told that the service is down may begin a recovery beside it.
func TestARetiredNodeShowsNoOutage(t *testing.T) {
	fixture.Contains(t, describeNoPrimary([]Seat{{Retired: true}}), "only a retired node answers")
	fixture.Contains(t, describeNoPrimary([]Seat{{Retired: true}, {}}), "down")
	fixture.Contains(t, describeNoPrimary(nil), "down")
}
