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
		w.cutOff(d, sound[:len(w.nodes)/2]...)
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
		nodes := w.primaryFirst()
		before(w, nodes[len(faults):])
		for i, a := range faults {
			if n := nodes[i]; a == switchedOff {
				w.cutOff(length, n)
			} else {
				w.sicken(n, a, length)
			}
		}
		longest = w.measurePause(length, func() bool { return true })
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

// A node that restarts has no vote until the others commit its seat. If a sick node keeps them from
// that, only a recovery helps, and that begins once the sound nodes know of no working primary.
// tests/sim/recoveries/auto goes on from there.
func TestASickNodeBesideRestartsKeepsNoServiceAlive(t *testing.T) {
	skipIfOneSeed(t)
	for _, size := range []int{3, 5} {
		for _, a := range harmful {
			for _, at := range []victims{atPrimary, atBackup} {
				if d := longestUnnoticedPause(t, size, a, at); d > maxCommitPause {
					t.Errorf("%v at node %d of %d: a primary counts as working %v after its commit",
						a, at, size, d)
				}
			}
		}
	}
}

// longestUnnoticedPause returns how long after a commit a sound node calls a primary working.
func longestUnnoticedPause(t *testing.T, size int, a *ailment,
	at victims) (longest time.Duration) {
	const length = 12 * stallTimeout
	seedRaftJitter(t, *first)
	r := runQuiet(*first, size, nil, func(w *world) {
		nodes := w.primaryFirst()
		running, restarted := nodes[:size/2+1], nodes[size/2+1:]
		w.cutOff(length, restarted...)
		w.sicken(running[at], a, length)
		seesLife := func(n *node) bool {
			return !n.has(a) && n.core.Role().Leader != 0 && !n.core.Health().LacksQuorum
		}
		longest = w.measurePause(length, func() bool {
			return slices.ContainsFunc(running, seesLife)
		})
	})
	if r.Err != nil {
		t.Error(r.Err)
	}
	watchdog.Progress()
	return longest
}

func (w *world) primaryFirst() []*node {
	primary := w.currentLeader()
	backups := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n == primary })
	return slices.Insert(backups, 0, primary)
}

func (w *world) cutOff(d time.Duration, nodes ...*node) {
	w.blockLinks(d, func(from, to *node) bool {
		return slices.Contains(nodes, from) || slices.Contains(nodes, to)
	})
}

// measurePause returns the greatest age of the last commit, among the moments that count.
func (w *world) measurePause(d time.Duration, counts func() bool) (longest time.Duration) {
	committed, at := w.reference.lastID(), w.now
	w.runFor(d-tick, func() {
		if last := w.reference.lastID(); last != committed {
			committed, at = last, w.now
		}
		if w.now-at > longest && counts() {
			longest = w.now - at
		}
	})
	return longest
}

func (a *ailment) String() string { return a.name }
