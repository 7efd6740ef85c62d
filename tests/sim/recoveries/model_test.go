package recoveries

import (
	"flag"
	"strings"
	"testing"
	"testing/synctest"

	"concordat/tests/fixture"
)

var (
	oneSeed = flag.Uint64("seed", 0, "run this seed only, and tell what happens")
	first   = flag.Uint64("first", 1, "the first seed that TestSeeds runs")
	seeds   = flag.Uint64("seeds", 800, "how many seeds TestSeeds runs")
)

func run(t *testing.T, seed uint64, without decisionInput) *world {
	w := newWorld(seed, without)
	synctest.Test(t, func(*testing.T) { w.run() })
	return w
}

// traceSeed runs a seed, and returns all that happens.
func traceSeed(t *testing.T, seed uint64) string {
	w := newWorld(seed, nothing)
	w.tells = true
	synctest.Test(t, func(*testing.T) { w.run() })
	return strings.Join(append(w.story, w.failures...), "\n")
}

// No service opens without a committed transaction, unless a member accepted that loss or a manual
// names that risk. Every way to open, and every excuse, occurs.
func TestSeeds(t *testing.T) {
	if *oneSeed != 0 {
		t.Log(traceSeed(t, *oneSeed))
		fixture.Equal(t, len(run(t, *oneSeed, nothing).failures), 0, "failures")
		return
	}
	reached := map[string]int{}
	for seed := *first; seed < *first+*seeds; seed++ {
		w := run(t, seed, nothing)
		if len(w.failures) > 0 {
			t.Fatalf("-seed %d:\n%s", seed, traceSeed(t, seed))
		}
		for what, n := range w.reached {
			reached[what] += n
		}
	}
	wanted := []string{acceptedLoss, "a guard refuses", "a plan warns"}
	for _, k := range []openingKind{
		withShares, withVote, fromSnapshot, unattended, withoutMajority,
	} {
		wanted = append(wanted, "opens "+string(k))
	}
	for _, r := range risks {
		wanted = append(wanted, r.words)
	}
	for _, what := range wanted {
		if t.Logf("%6d %.60s", reached[what], what); reached[what] == 0 {
			t.Errorf("no seed has: %s", what)
		}
	}
}

func TestASeedHasOneOutcome(t *testing.T) {
	for seed := range uint64(30) {
		fixture.Equal(t, traceSeed(t, seed), traceSeed(t, seed), seed)
	}
}

func TestManualsNameEachRisk(t *testing.T) {
	for _, r := range risks {
		text := string(fixture.File(t, fixture.Root(t), "docs", r.manual))
		if !strings.Contains(strings.Join(strings.Fields(text), " "), r.words) {
			t.Errorf("%s does not say: %s", r.manual, r.words)
		}
	}
}

// The seeds of TestSeeds fail if the product has to decide without any one of these.
func TestEachInputIsNeeded(t *testing.T) {
	for _, without := range []decisionInput{
		vetoes, vetoOnDisk, ownTraces, ownEnd, planServices, seenServices, votedServices,
	} {
		var failures []string
		seed := uint64(0)
		for seed < *seeds && len(failures) == 0 {
			seed++
			failures = run(t, seed, without).failures
		}
		if t.Logf("without %s, seed %d: %q", without, seed, failures); len(failures) == 0 {
			t.Errorf("no seed fails without %s", without)
		}
	}
}
