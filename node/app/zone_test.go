package app_test

import (
	"os"
	"os/exec"
	"testing"
	"time"
	_ "time/tzdata" // the system may have no zones

	"concordat/node/app/testdata/deadline"
	"concordat/tests/fixture"
)

// newYear is computed before main runs, as an application's deadline may be.
var newYear = time.Date(2027, 1, 1, 0, 0, 0, 0, time.Local)

func TestTheHostsZoneDoesNotReachAnApplication(t *testing.T) {
	const zone = "America/New_York"
	if os.Getenv("CONCORDAT_TEST_ZONE") != "" {
		fixture.Equal(t, os.Getenv("TZ"), zone)
		fixture.Equal(t, deadline.NewYear.Format(time.RFC3339), "2027-01-01T00:00:00Z")
		fixture.Equal(t, newYear.Format(time.RFC3339), "2027-01-01T00:00:00Z")
		fixture.Equal(t, time.Now().Format("MST"), "UTC")
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "TZ="+zone, "CONCORDAT_TEST_ZONE=1")
	out, err := cmd.CombinedOutput()
	fixture.Check(t, err, string(out))
}
