//go:build integration

package hours

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/wan"
)

type fault struct {
	name   string
	choose chooser
	// inject returns when the fault's cause is gone.
	inject func(victim)
	// isOnlyInLongForm is set if a node then waits a minute for its seat, or if an act of the rival
	// has the same fault.
	isOnlyInLongForm bool
}

var faults = []fault{
	{"the primary stands still", thePrimary, victim.pauseNode, true},
	{"the primary is cut off", thePrimary, victim.cutLink, false},
	{"the primary hands over", thePrimary, victim.handOver, false},
	{"a backup node is cut off", aBackup, victim.cutLink, false},
	{"a link is thin and loses packets", anyone, victim.degradeLink, false},
	{"an organisation restarts", noSurvivor, victim.restart, true},
	{"a follower crashes", noSurvivor, victim.crashFollower, false},
	{"a node crashes", noSurvivor, victim.crashNode, true},
	{"an organisation loses power", noSurvivor, victim.cutPower, true},
}

// A chooser returns the index of a fault's victim, given that of the primary and a random number.
type chooser func(primary, random int) int

func thePrimary(primary, _ int) int { return primary }

func anyone(_, random int) int { return random % len(names) }

func aBackup(primary, random int) int { return (primary + 1 + random%(len(names)-1)) % len(names) }

// noSurvivor prefers the primary.
func noSurvivor(primary, random int) int {
	if primary >= survivors {
		return primary
	}
	return survivors + random%(len(names)-survivors)
}

func (c *consortium) runFault(f fault, lasts time.Duration) {
	random := c.random.Int()
	c.runEpisode(&episode{Name: f.name, IsFault: true}, func(t *testing.T) {
		primary := c.findPrimary(t)
		o := c.orgs[f.choose(primary, random)]
		t.Logf("%s: the victim is %s, and the primary is at %s",
			time.Now().Format(time.TimeOnly), o.Name, names[primary])
		f.inject(victim{o, c, t, lasts})
		if *duration > 0 {
			c.awaitWell(t, c.orgs...)
		} else {
			c.awaitWell(t, o)
		}
		c.checkStarts(t)
	})
}

// victim is an organisation during a fault.
type victim struct {
	organisation
	c        *consortium
	t        *testing.T
	duration time.Duration
}

func (v victim) signal(role string, s syscall.Signal) {
	pids := v.c.pids(v.t, processName(v.Name, role))
	fixture.Check(v.t, syscall.Kill(pids[len(pids)-1], s))
}

func (v victim) pauseNode() {
	v.signal("node", syscall.SIGSTOP)
	time.Sleep(v.duration)
	v.signal("node", syscall.SIGCONT)
}

func (v victim) sufferLink(link wan.Link) {
	fixture.NoError(v.t, v.site.SetLink(link))
	time.Sleep(v.duration)
	fixture.NoError(v.t, v.site.SetLink(v.c.link))
}

func (v victim) cutLink() { v.sufferLink(wan.Link{Loss: 1}) }

func (v victim) degradeLink() {
	v.sufferLink(wan.Link{Mbit: 2, RoundTrip: 500 * time.Millisecond, Loss: 0.03})
}

func (v victim) handOver() { v.On(v.t).Run("concordat node handover").Exits(0) }

func (v victim) restart() { v.restartAfter(func() {}) }

// restartAfter makes a change while the organisation's processes are stopped.
func (v victim) restartAfter(change func()) {
	v.signal("up", syscall.SIGINT)
	poll(v.t, "up ends", func() error {
		if !v.Node.HasExited() {
			return errors.New("it still runs")
		}
		return nil
	})
	defer v.c.startUp(v.organisation)
	fixture.Equal(v.t, v.Node.WaitExit(), 0, "the exit code of up")
	change()
}

func (v victim) crashFollower() { v.crash("follow") }

func (v victim) crashNode() { v.crash("node") }

func (v victim) crash(role string) {
	process := processName(v.Name, role)
	v.signal(role, syscall.SIGKILL)
	v.c.starts[process]++
	poll(v.t, "up starts "+process+" again", func() error {
		if len(v.c.pids(v.t, process)) < v.c.starts[process] {
			return errors.New("it has not started")
		}
		return nil
	})
}

// cutPower cuts the link first, because a machine without power does not close its connections.
func (v victim) cutPower() {
	fixture.NoError(v.t, v.site.SetLink(wan.Link{Loss: 1}))
	v.Node.Kill()
	v.cutLink()
	v.c.startUp(v.organisation)
}
