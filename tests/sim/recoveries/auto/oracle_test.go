package auto

import (
	"math"
	"strings"
	"testing"
	"time"
)

// outage restarts some machines. A number of steps later, one machine gets a lasting fault.
type outage struct {
	seats, restarted, steps, faulty int
}

// run returns the time from the fault until all other machines serve, or never.
func (o outage) run(t *testing.T, fault lastingFault) (time.Duration, string) {
	w := newWorld(*first)
	w.tells = true
	w.found(o.seats, 3)
	w.serveClients(time.Second)
	for _, m := range w.machines[o.seats-o.restarted:] {
		m.node = nil
	}
	w.runFor(promisedLimit, o.steps, w.isServed)
	m, began := w.machines[o.faulty], w.now
	if m.fault, m.frozenAt = fault, began; fault == nodeOff {
		m.node, m.startAt = nil, never
	}
	w.tracef("%s %s", m.address, fault)
	w.runFor(3*promisedLimit, math.MaxInt, w.isServed)
	story := strings.Join(w.story, "\n")
	if w.failure != "" {
		t.Fatalf("%+v: %s\n%s", o, w.failure, story)
	}
	if !w.isServed() {
		return never, story
	}
	return w.now - began, story
}

// compare lets the fault begin after each step in turn.
func (o outage) compare(t *testing.T) {
	const maxSteps = 24
	control, _ := o.run(t, nodeOff)
	if control == never {
		t.Errorf("%+v: the service stays down beside a machine that is off", o)
	}
	for o.steps < maxSteps {
		took, story := o.run(t, frozenDisk)
		o.steps++
		// A stuck primary still passes on what it has, as one does that fails a step later.
		later, _ := o.run(t, nodeOff)
		if took-max(control, later) > 3*electionTimeout {
			t.Fatalf("%+v: the service is back after %v, against %v\n%s", o, took, control, story)
		}
		control = later
	}
}

// The oracle of tests/sim, at each step of restarts and recoveries.
func TestAStuckMachineIsNoWorseThanOneThatIsOff(t *testing.T) {
	for _, seats := range []int{3, 5} {
		for restarted := 1; restarted <= seats; restarted++ {
			for _, faulty := range []int{0, 1, seats - 1} {
				outage{seats: seats, restarted: restarted, faulty: faulty}.compare(t)
			}
		}
	}
}
