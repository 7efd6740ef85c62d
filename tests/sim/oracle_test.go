package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"concordat/tests/fixture/watchdog"
)

// The oracle: if the service would go on with a minority's machines switched off, it goes on with
// them running, at most three election timeouts later.

// switchedOff is the control. All others leave a node that answers.
var switchedOff = &ailment{name: "off"}

var harmful = []*ailment{
	frozenDisk, slowDisk, frozenState, stuckSigner, lostPackets, starvedTicks, tricklingLink,
}

// A circumstance is a second fault, which ends when the lasting ones begin.
type circumstance func(w *world, sound []*node)

var circumstances = map[string]circumstance{
	"none":              func(*world, []*node) {},
	"a moment behind":   holdBack(stallTimeout / 4),
	"behind the memory": holdBack(3 * stallTimeout),
}

func holdBack(d time.Duration) circumstance {
	return func(w *world, sound []*node) {
		late := sound[:len(w.nodes)/2]
		w.blockLinks(d, func(from, to *node) bool {
			return slices.Contains(late, from) || slices.Contains(late, to)
		})
		w.runFor(d, func() {})
	}
}

// longestPause gives the primary the first fault, and backups the others. The run ends with all
// checks of the simulator, that of the clients' history included.
func longestPause(t *testing.T, seed uint64, before circumstance,
	faults ...*ailment) (longest time.Duration) {
	const length = 9 * stallTimeout
	seedRaftJitter(t, seed)
	r := runQuiet(seed, 2*len(faults)+1, nil, func(w *world) {
		primary := w.currentLeader()
		nodes := slices.DeleteFunc(slices.Clone(w.nodes),
			func(n *node) bool { return n == primary })
		nodes = slices.Insert(nodes, 0, primary)
		before(w, nodes[len(faults):])
		for i, a := range faults {
			if n := nodes[i]; a == switchedOff {
				w.blockLinks(length, func(from, to *node) bool { return from == n || to == n })
			} else {
				w.sicken(n, a, length)
			}
		}
		committed, at := w.reference.lastID(), w.now
		w.runFor(length-tick, func() {
			if last := w.reference.lastID(); last != committed {
				committed, at = last, w.now
			}
			longest = max(longest, w.now-at)
		})
	})
	if r.Err != nil {
		t.Errorf("seed %d: %v", seed, r.Err)
	}
	watchdog.Progress()
	return longest
}

// Three nodes get each fault. Five get a seeded tenth of the pairs, and with -long all of them.
func TestASickMinorityIsNoWorseThanOneThatIsOff(t *testing.T) {
	skipIfOneSeed(t)
	for name, before := range circumstances {
		controls := []time.Duration{
			longestPause(t, *first, before, switchedOff),
			longestPause(t, *first, before, switchedOff, switchedOff),
		}
		sample := rand.New(rand.NewPCG(*first, uint64(len(name))))
		check := func(faults ...*ailment) {
			if len(faults) > 1 && !*long && sample.IntN(10) != 0 {
				return
			}
			pause, control := longestPause(t, *first, before, faults...), controls[len(faults)-1]
			if pause > control+maxCommitPause || control > maxCommitPause {
				t.Errorf("%v, with %s: nothing commits for %v, against %v", faults, name,
					pause, control)
			}
		}
		for _, a := range harmful {
			check(a)
			check(a, switchedOff)
			check(switchedOff, a)
			for _, b := range harmful {
				check(a, b)
			}
		}
	}
}

func (a *ailment) String() string { return a.name }
