package sim

import (
	"crypto/rand"
	"flag"
	mrand "math/rand/v2"
	"reflect"
	"runtime/debug"
	"testing"
	"time"

	"concordat/tests/fixture/watchdog"
)

var (
	oneSeed = flag.Uint64("seed", 0, "run this seed only, and tell what happens")
	first   = flag.Uint64("first", 1, "the first seed that TestSeeds runs")
	seeds   = flag.Int("seeds", 120, "how many seeds TestSeeds runs")
	enough  = flag.Int("enough", 10, "how many failed seeds end TestSeeds")
	long    = flag.Bool("long", false, "run 5000 seeds")
)

// seedRaftJitter makes raft's election jitter depend on the seed: raft reads the global source of
// randomness, and no other code here does.
func seedRaftJitter(t testing.TB, seed uint64) {
	before := rand.Reader
	rand.Reader = mrand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16)})
	t.Cleanup(func() { rand.Reader = before })
}

// skipIfOneSeed skips a test when -seed asks for one seed.
func skipIfOneSeed(t *testing.T) {
	t.Helper()
	if *oneSeed != 0 {
		t.Skip("-seed asks for one seed")
	}
}

func TestOneSeed(t *testing.T) {
	seed := *oneSeed
	trace := func(line string) { t.Log(line) }
	if seed == 0 {
		seed, trace = 1, nil
	}
	seedRaftJitter(t, seed)
	r := Run(seed, trace)
	t.Logf("seed %d hash %016x %+v", seed, r.Hash, r.Stats)
	if r.Err != nil {
		t.Errorf("seed %d: %v", seed, r.Err)
	}
}

func TestSeeds(t *testing.T) {
	skipIfOneSeed(t)
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	n := *seeds
	if *long {
		n = 5000
	}
	if testing.Short() {
		n = 20
	}
	var total Stats
	failed, began := 0, time.Now()
	// A full run must have each event, and goes on for a rare one.
	isIncomplete := func() bool { return failed == 0 && n >= 100 && len(missingEvents(total)) > 0 }
	ran := 0
	for ; failed < *enough && (ran < n || ran < 4*n && isIncomplete()); ran++ {
		seed := *first + uint64(ran)
		seedRaftJitter(t, seed)
		r := Run(seed, nil)
		if r.Err != nil {
			failed++
			t.Errorf("seed %d: %v", seed, r.Err)
		}
		addStats(&total, r.Stats)
		watchdog.Progress()
	}
	t.Logf("%d seeds from %d on in %v: %+v", ran, *first,
		time.Since(began).Round(time.Second), total)
	if isIncomplete() {
		t.Errorf("no run had any %v: the simulation proves nothing about them",
			missingEvents(total))
	}
}

// One sick node stops no commits, and the primary knows of it. If all are sick, the lead stays.
func TestSickNodes(t *testing.T) {
	count, from := uint64(max(*seeds/60, 1)), *first
	var trace func(string)
	switch {
	case *oneSeed != 0:
		count, from, trace = 1, *oneSeed, func(line string) { t.Log(line) }
	case *long:
		count = 200
	case testing.Short():
		count = 1
	}
	for seed := from; seed < from+count; seed++ {
		seedRaftJitter(t, seed)
		if r := RunSick(seed, trace); r.Err != nil || r.Stats.GaveWay == 0 {
			t.Errorf("seed %d: %v; %d primaries gave way", seed, r.Err, r.Stats.GaveWay)
		}
		watchdog.Progress()
	}
}

func missingEvents(total Stats) (names []string) {
	for v, i := reflect.ValueOf(total), 0; i < v.NumField(); i++ {
		if v.Field(i).Int() == 0 {
			names = append(names, v.Type().Field(i).Name)
		}
	}
	return names
}

func addStats(total *Stats, s Stats) {
	to, from := reflect.ValueOf(total).Elem(), reflect.ValueOf(s)
	for i := range to.NumField() {
		to.Field(i).SetInt(to.Field(i).Int() + from.Field(i).Int())
	}
}

// TestReplayIsExact: the same seed gives the same run, whatever ran before it.
func TestReplayIsExact(t *testing.T) {
	skipIfOneSeed(t)
	for seed := uint64(1); seed <= 3; seed++ {
		seedRaftJitter(t, seed)
		once := Run(seed, nil)
		seedRaftJitter(t, seed)
		if again := Run(seed, nil); again.Hash != once.Hash || again.Stats != once.Stats {
			t.Errorf("seed %d: %016x %+v, again %016x %+v", seed, once.Hash, once.Stats,
				again.Hash, again.Stats)
		}
	}
}
