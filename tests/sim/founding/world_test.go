package founding

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/node/cluster/boot"
)

const (
	tick            = time.Second
	electionTimeout = 2 * time.Second
	idleTime        = 15 * time.Second // passes after a tick without a step
	// lateStart is longer than any delay of a boot.
	lateStart = time.Minute
	timeLimit = 30 * time.Minute
)

// restart ends some nodes after a step. The sets have a bit for each seat.
type restart struct {
	afterStep   int
	nodes, late uint
}

type world struct {
	t        *testing.T
	machines []*machine // by seat; a rival founder adds more for seat 0
	members  []*member
	services map[string]*service
	restarts []restart
	// rival is nil for an honest founder. Otherwise it chooses what the others get to see.
	rival *rand.Rand

	now    time.Duration
	steps  int
	trace  []string
	opened *service // the attempt that has committed its opening
}

func newWorld(t *testing.T, size int, restarts ...restart) *world {
	w := &world{t: t, services: map[string]*service{}, restarts: restarts}
	for seat := range size {
		w.machines = append(w.machines, &machine{seat: seat})
		w.members = append(w.members, &member{seat: seat})
	}
	w.machines[0].instruction.Task = boot.FoundTask
	return w
}

// step records a change, after which nodes may have ended.
func (w *world) step(what string) {
	w.steps, w.trace = w.steps+1, append(w.trace, what)
	for _, r := range w.restarts {
		for _, m := range w.machines[:len(w.members)] {
			if r.afterStep == w.steps && r.nodes>>m.seat&1 == 1 {
				m.node, m.startAt = nil, w.now+time.Duration(r.late>>m.seat&1)*lateStart
				w.trace = append(w.trace, addressOf(m.seat)+" loses its power")
			}
		}
	}
}

// nodeAt returns the node that answers at a seat's address, nil if there is none.
func (w *world) nodeAt(seat int) *node {
	if twins := w.machines[len(w.members):]; seat == 0 && len(twins) > 0 && w.isHidden() {
		return twins[w.rival.IntN(len(twins))].node
	}
	return w.machines[seat].node
}

func (w *world) isHidden() bool { return w.rival != nil && w.rival.IntN(4) > 0 }

func (w *world) advance() {
	w.now += tick
	for _, m := range w.machines {
		if m.node != nil {
			w.stepBoot(m.node)
		} else if w.now >= m.startAt {
			w.startNode(m)
		}
		if n := m.node; n != nil && n.service != nil {
			w.stepRaft(n)
		}
	}
	for _, m := range w.members {
		w.stepMember(m)
	}
}

// finish runs until the founding is complete, and returns the number of its steps.
func (w *world) finish() int {
	for !w.isComplete() {
		before := w.steps
		if w.advance(); w.steps == before {
			w.now += idleTime
		}
		if w.now > timeLimit {
			w.fail("the founding does not end")
		}
	}
	return w.steps
}

func (w *world) isComplete() bool {
	first := w.machines[0].node
	if first == nil || first.log == nil || first.log.phase != boot.Open {
		return false
	}
	isLate := func(m *member) bool { return !m.hasSeenOpening || m.pinned != w.opened }
	return w.isIdle(first.service) && len(w.nodesIn(first.service)) == len(w.members) &&
		!slices.ContainsFunc(w.members, isLate)
}

func (w *world) checkCommit(e *entry) {
	if e.phase != boot.Open {
		return
	}
	if w.opened != nil && w.opened != e.service.origin {
		w.fail("two attempts have opened")
	}
	w.opened = e.service.origin
}

func (w *world) fail(why string) {
	for _, m := range w.machines {
		if m.node != nil {
			w.trace = append(w.trace, m.node.id+" says: "+m.node.self.WaitingFor)
		}
	}
	w.t.Fatalf("%s, with the restarts %+v:\n%s", why, w.restarts, strings.Join(w.trace, "\n"))
}
