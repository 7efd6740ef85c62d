package endpoints

import (
	"testing"

	"concordat/node/host/config"
)

func TestModelsLeaveConsensusHalfOfTheProcessors(t *testing.T) {
	const memory = 64 << 30
	for _, c := range []struct{ processors, threads, set, want int }{
		{1, 1, 0, 1}, {2, 1, 0, 1}, {3, 1, 0, 1}, {16, 1, 0, 8}, {16, 4, 0, 2}, {16, 3, 0, 2},
		{2, 2, 0, 1}, {2, 1, 5, 5},
	} {
		m := config.Default().Models
		m.Threads, m.MaxConcurrentRuns = uint64(c.threads), uint64(c.set)
		l := modelLimits(&m, memory, c.processors)
		if l.MaxConcurrent != c.want || l.Threads != c.threads || l.MaxMemory != memory/4 ||
			l.MaxRunMemory != memory/8/int64(c.want) {
			t.Errorf("%+v: %+v", c, l)
		}
	}
}
