package auto

import (
	"flag"
	"maps"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

var (
	oneSeed = flag.Uint64("seed", 0, "run this seed only, and tell what happens")
	first   = flag.Uint64("first", 1, "the first seed that TestSeeds runs")
	seeds   = flag.Uint64("seeds", 500, "how many seeds TestSeeds runs")
)

func run(seed uint64, tells bool) *world {
	w := newWorld(seed)
	w.tells = tells
	w.run()
	return w
}

func traceSeed(seed uint64) string { return strings.Join(run(seed, true).story, "\n") }

// The invariants hold, and the service comes back or says for whom it waits. Every outcome occurs.
func TestSeeds(t *testing.T) {
	if *oneSeed != 0 {
		t.Log(traceSeed(*oneSeed))
		fixture.Equal(t, run(*oneSeed, false).failure, "", "failure")
		return
	}
	reached := map[outcome]int{}
	for seed := *first; seed < *first+*seeds; seed++ {
		w := run(seed, false)
		if w.failure != "" {
			t.Fatalf("-seed %d: %s\n%s", seed, w.failure, traceSeed(seed))
		}
		for what, n := range w.reached {
			reached[what] += min(n, 1)
		}
	}
	for _, what := range outcomes {
		if reached[what] == 0 {
			t.Errorf("no seed has: %s", what)
		}
	}
	for _, what := range slices.Sorted(maps.Keys(reached)) {
		t.Logf("%6d %s", reached[what], what)
	}
}

func TestASeedHasOneOutcome(t *testing.T) {
	for seed := range uint64(20) {
		fixture.Equal(t, traceSeed(seed), traceSeed(seed), seed)
	}
}

func TestTheDesignNamesEachRisk(t *testing.T) {
	text := string(fixture.File(t, fixture.Root(t), "node/cluster/recovery/DESIGN.md"))
	for _, r := range risks {
		fixture.Contains(t, strings.Join(strings.Fields(text), " "), string(r))
	}
}
