package auto

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/cluster/boot"
)

const (
	tick            = 250 * time.Millisecond
	electionTimeout = 2 * time.Second
	// recoveryLimit is the time from the end of the faults to an open service with all seats.
	recoveryLimit = 30 * time.Second
	never         = time.Duration(1<<63 - 1)
)

// side is the set of the network's halves that a machine or a follower is in.
type side int

const (
	left side = 1 << iota
	right
	both = left | right
)

func (s side) reaches(other side) bool { return s&other != 0 }

type world struct {
	random  *rand.Rand
	now     time.Duration
	serial  uint64
	hasRule bool
	// hasFaults: steps are delayed, and clients write.
	hasFaults bool
	// isIdle: clients do not write until a successor opens, so a copy of a disk stays current.
	isIdle bool
	// stepsLeft is the number of steps until the next fault.
	stepsLeft int

	founding  *entry
	machines  []*machine // one for each seat
	twins     []*machine
	running   []*node
	followers []*follower
	services  map[string]*service
	seen      []boot.Seen // a buffer

	history
	tells bool
	story []string
}

func newWorld(seed uint64) *world {
	w := &world{random: rand.New(rand.NewPCG(seed, 0)), services: map[string]*service{}}
	w.reached, w.hasRule = map[outcome]int{}, true
	return w
}

// found makes an open service.
func (w *world) found(seats, members int) {
	s := w.newService(nil)
	e := &entry{id: ledger.TxID{View: 2, Seqno: 1}, service: s}
	s.first, w.founding = e, e
	e.change(func(tx *kv.Tx) {
		e.putStatus(tx, tables.ServiceOpen)
		for i := range seats {
			m := &machine{address: string(rune('a' + i)), side: both, backup: e}
			w.startNode(m)
			e.trust(tx, m.node.id, m.address)
			m.node.service, m.node.self.Phase = s, boot.Open
			m.node.replica = replica{committed: e, view: e.id.View, leads: i == 0}
			m.node.write(e)
			w.machines = append(w.machines, m)
		}
	})
	for range members {
		w.addFollower()
	}
	e.members = w.followers
}

func (w *world) addFollower() {
	f := &follower{name: fmt.Sprintf("follower %d", len(w.followers)), side: both, mode: current}
	f.verify(w.founding)
	f.backup, w.followers = f.folder, append(w.followers, f)
}

func pick[T any](w *world, from ...T) T { return from[w.random.IntN(len(from))] }

func (w *world) oneIn(n int) bool { return w.random.IntN(n) == 0 }

func (w *world) upTo(d time.Duration) time.Duration {
	return time.Duration(w.random.Int64N(int64(d)))
}

func (w *world) isDelayed() bool { return w.hasFaults && w.oneIn(3) }

func (w *world) nextSerial() uint64 {
	w.serial++
	return w.serial
}

func (w *world) tracef(format string, args ...any) {
	if w.tells {
		w.story = append(w.story, fmt.Sprintf("%7.2f ", w.now.Seconds())+fmt.Sprintf(format, args...))
	}
}

// stepf tells of a step of the protocol. The next fault may come directly after it.
func (w *world) stepf(format string, args ...any) {
	w.stepsLeft--
	w.tracef(format, args...)
}

// runFor lets time pass, until that is over, the steps are used up, or done holds.
func (w *world) runFor(d time.Duration, steps int, done func() bool) {
	w.stepsLeft = steps
	for end := w.now + d; w.now < end && w.goesOn() && !done(); w.now += tick {
		w.runTick()
	}
}

func (w *world) goesOn() bool { return w.stepsLeft > 0 && !w.isOver() }

func (w *world) runTick() {
	w.running = w.running[:0]
	for _, m := range slices.Concat(w.machines, w.twins) {
		if m.node == nil && m.startAt <= w.now {
			w.startNode(m)
			w.tracef("%s starts with %s", m.node.id, m.disk)
		}
		if n := m.node; n != nil {
			n.answer, w.running = w.answer(n), append(w.running, n)
		}
	}
	for _, n := range w.running {
		if w.goesOn() && !n.unlisted {
			w.stepRaft(n)
		}
	}
	for _, f := range w.followers {
		if w.goesOn() {
			w.stepFollower(f)
		}
	}
	w.reportSeen()
	for _, n := range w.running {
		switch {
		case !w.goesOn() || w.isDelayed():
		case !n.unlisted:
			w.stepBoot(n)
		case n.log == nil && n.disk != nil:
			w.forgeSuccessor(n)
		}
	}
}

// isServed reports whether all machines that can serve do so, in one open service.
func (w *world) isServed() bool {
	var s *service
	for _, m := range w.machines {
		n := m.node
		if !m.canServe() {
			continue
		}
		if n == nil || !w.hasWorkingPrimary(n) || !n.committed.isOpen() ||
			s != nil && n.service != s || n.committed.group[n.id] == "" {
			return false
		}
		s = n.service
	}
	return s != nil
}
