//go:build integration

package founding

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestAFounderIsToldWhatTheServiceLacks(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"", " --closed"} {
		alice := initMembers(t, "alice")[0]
		got := alice.Run("concordat init service alice.card --address " + alice.Address + flag)
		_, lacks, _ := strings.Cut(got.Exits(0).Out, "this service lacks:")
		fixture.Contains(t, lacks, "--platform", "--post-quantum")
		fixture.Equal(t, strings.Contains(lacks, "--closed"), flag == "", lacks)
	}
}
