package run

import (
	"testing"

	"concordat/tests/fixture"
)

func TestThreadsFollowTheCoresWithinTheManifest(t *testing.T) {
	for cores, want := range map[int]int{0: 2, 1: 2, 3: 3, 4: 4, 1000: 4} {
		fixture.Equal(t, threadLimit(4, cores), want, "threads on", cores, "cores")
	}
	fixture.Equal(t, threadLimit(1, 8), 1, "threads with a manifest of one")
}
