package endpoints

import (
	"testing"

	"concordat/node/host/budget"
	"concordat/node/host/config"
	"concordat/tests/fixture"
)

func TestModelsLeaveConsensusHalfOfTheProcessors(t *testing.T) {
	plan := budget.Plan{Models: 16 << 30, Inferences: 8 << 30}
	for _, c := range []struct{ processors, threads, set, want int }{
		{1, 1, 0, 1}, {2, 1, 0, 1}, {3, 1, 0, 1}, {16, 1, 0, 8}, {16, 4, 0, 2}, {16, 3, 0, 2},
		{2, 2, 0, 1}, {2, 1, 5, 5},
	} {
		m := config.Default().Models
		m.Threads, m.MaxConcurrentRuns = uint64(c.threads), uint64(c.set)
		l := modelLimits(&m, plan, c.processors)
		if l.MaxConcurrent != c.want || l.Threads != c.threads || l.MaxMemory != plan.Models ||
			l.MaxRunMemory != plan.Inferences/int64(c.want) {
			t.Errorf("%+v: %+v", c, l)
		}
	}
}

func TestInferencesTogetherStayInTheirShare(t *testing.T) {
	for _, c := range []struct{ shareMiB, setMiB, runs, eachMiB int64 }{
		{56, 0, 1, 56}, {200, 0, 3, 66}, {200, 100, 2, 100},
	} {
		m := config.Default().Models
		m.MaxRun.Bytes = uint64(c.setMiB << 20)
		l := modelLimits(&m, budget.Plan{Inferences: c.shareMiB << 20}, 64)
		fixture.Equal(t, [2]int64{int64(l.MaxConcurrent), l.MaxRunMemory >> 20},
			[2]int64{c.runs, c.eachMiB}, c)
	}
}
