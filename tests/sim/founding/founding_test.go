package founding

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/mutant"
	"concordat/tests/fixture/soak"
)

// listRestarts returns each restart after one of some steps. None of its nodes comes late, or one
// of them does.
func listRestarts(size, firstStep, lastStep int) (list []restart) {
	for step := firstStep; step <= lastStep; step++ {
		for nodes := uint(1); nodes < 1<<size; nodes++ {
			list = append(list, restart{step, nodes, 0})
			for seat := range size {
				if late := nodes & (1 << seat); late != 0 {
					list = append(list, restart{step, nodes, late})
				}
			}
		}
	}
	return list
}

func TestAFoundingSurvivesEachRestartAfterEachStep(t *testing.T) {
	for _, size := range []int{1, 2, 3, 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			var runs, laterAttempts, recoveries int
			for _, r := range listRestarts(size, 1, newWorld(t, size).finish()) {
				w := newWorld(t, size, r)
				w.finish()
				runs++
				laterAttempts += int(min(w.opened.attempt, 1))
				recoveries += int(min(w.machines[0].node.service.recoveries, 1))
			}
			t.Log(runs, "runs,", laterAttempts, "with a later attempt,", recoveries, "recovered")
			fixture.Equal(t, laterAttempts > 0 && recoveries > 0, true)
		})
	}
}

func TestAFoundingSurvivesASecondRestart(t *testing.T) {
	for _, size := range []int{1, 2, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			for _, first := range listRestarts(size, 1, newWorld(t, size).finish()) {
				seconds := listRestarts(size, first.afterStep+1, newWorld(t, size, first).finish())
				if size == 3 {
					seconds = soak.Sample(seconds, 101)
				}
				for _, second := range seconds {
					newWorld(t, size, first, second).finish()
				}
			}
		})
	}
}

// runRival lets the founder begin further attempts on machines of her own, while nodes restart.
func runRival(t *testing.T, seed uint64) *world {
	random := rand.New(rand.NewPCG(seed, 0))
	size := []int{2, 3, 5}[seed%3]
	w := newWorld(t, size)
	w.rival = random
	for step := 0; step < 1000; step += 1 + random.IntN(60) {
		w.restarts = append(w.restarts, restart{afterStep: step, nodes: random.UintN(1 << size)})
	}
	for attempt := uint64(1); attempt <= 3; attempt++ {
		for range random.IntN(40 * size) {
			w.advance()
		}
		twin := &machine{}
		w.machines = append(w.machines, twin)
		w.startNode(twin)
		w.found(twin.node, attempt)
		*w.members[0] = member{pinned: twin.trusted}
	}
	return w
}

func TestAFounderOpensNoSecondService(t *testing.T) {
	opened := 0
	for seed := range uint64(1500) {
		if w := runRival(t, seed); w.opened != nil {
			opened++
		}
	}
	t.Log(opened, "runs had an opening")
	fixture.Equal(t, opened > 100, true)
}

const decideFile, unopenedFile = "node/cluster/boot/decide.go", "node/cluster/boot/unopened.go"

// TestMutations proves that the model finds these bugs.
func TestMutations(t *testing.T) {
	mutant.Gate(t, []mutant.Bug{
		{"a node leaves an opened ledger", decideFile, "&& !leavesOpened", "&& (true || leavesOpened)"},
		{"the founder asks only half of the seats", unopenedFile, "v.Self.Unopened.HasAllSeats &&", "false &&"},
		{"an unopened ledger joins no successor", unopenedFile, "s.Floor = Position{Service: s.Ledger.Service}", ""},
		{"a joint configuration waits for ever", decideFile, "v.Self.Phase == Founded ||", ""},
		{"a pending node waits for an ended attempt", decideFile, "return s.Unopened.Service == own.Service", "return false"},
	}, "-test.run", "TestAFound", "-test.failfast")
}
