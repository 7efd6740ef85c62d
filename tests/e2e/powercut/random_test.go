//go:build integration

package powercut

import (
	"flag"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/node/tools/follow/alert"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

var (
	rounds = flag.Int("rounds", 1, "rounds of power cuts")
	seed   = flag.Uint64("seed", 1, "chooses their moments and faults")
)

// milestones are lines in the log of a node, in the order of a recovery. Cuts are timed from them,
// so that they hit the same steps on fast and slow machines.
var milestones = []string{
	"node started",
	"boot: begin a successor",
	"the public ledger is read",
	"catch-up: ",
	"this node is part of the service",
	"waits for the followers",
	"followers have approved",
	"the private ledger is read",
	"is sealed for this machine",
}

// Each round cuts the power of the open service, and then again during its recovery. The service
// must open with everything, or say for whom it waits and open when they act.
func TestRandomCuts(t *testing.T) {
	c, random := found(t), rand.New(rand.NewPCG(*seed, 0))
	for round := range *rounds {
		t.Logf("round %d of seed %d", round, *seed)
		c.cycle(random)
		for range 1 + random.IntN(3) {
			milestone := milestones[random.IntN(len(milestones))]
			delay := time.Duration(random.IntN(1<<random.IntN(10))) * time.Millisecond
			if !c.waitOutcome(func() bool { return c.hasLogged(milestone) }) {
				break
			}
			time.Sleep(delay)
			t.Logf("power cut %s after %q", delay, milestone)
			c.cycle(random)
		}
		if !c.waitOutcome(func() bool { return c.hasLogged("its service is open") }) {
			c.approveByHand()
		}
		if c.checkWell(); t.Failed() {
			return
		}
	}
	c.audit()
}

// cycle cuts the power of all nodes and some followers, and starts them again in any order.
func (c *consortium) cycle(random *rand.Rand) {
	c.cut()
	for _, o := range c.orgs {
		if random.IntN(4) == 0 {
			o.Follower.Kill()
			o.StartFollower()
		}
	}
	for _, i := range random.Perm(len(c.orgs)) {
		c.start(c.orgs[i])
	}
}

func (c *consortium) hasLogged(text string) bool {
	return slices.ContainsFunc(c.orgs, func(o *orgs.Org) bool {
		return strings.Contains(o.Node.Output(), text)
	})
}

// waitOutcome waits until something is so. It returns false if the service waits for its members
// instead, because too many followers have approved an earlier successor.
func (c *consortium) waitOutcome(is func() bool) (happened bool) {
	c.Helper()
	service.Wait(c, "the recovery goes on, or waits for members", func() bool {
		happened = is()
		return happened || len(c.findBound()) > len(c.orgs)/2
	})
	return happened
}

// findBound returns the organisations whose followers refuse the present successor as a second one.
func (c *consortium) findBound() (bound []*orgs.Org) {
	alerts := func(o *orgs.Org) bool {
		s, err := followerStatus(o)
		return err == nil && len(s.Alerts) > 0
	}
	if !slices.ContainsFunc(c.orgs, alerts) { // files cost less than a request
		return nil
	}
	s, err := c.fetchApprovals()
	for _, o := range c.orgs {
		if err == nil && refuses(o, s.Approval.Service, alert.Trouble) {
			bound = append(bound, o)
		}
	}
	return bound
}

// approveByHand does what `concordat status` tells the members.
func (c *consortium) approveByHand() {
	c.Log("the service waits for its members")
	var running []*orgs.Process
	bound := c.findBound()
	for _, o := range bound {
		o.Run("concordat status").Exits(exitNotReady).Prints(waitsForFollowers, o.Name+" (",
			"concordat recover approve")
	}
	for _, o := range bound {
		refusal := o.Run("concordat recover approve --yes --accept SilentNodes --wait=false").Exits(exitRefused).
			PrintsStderr("Ask other members whether that service opened")
		line := "concordat recover approve --yes --accept SilentNodes " + acceptLoss.FindString(refusal.Errs)
		running = append(running, o.Start(line))
	}
	for _, p := range running {
		fixture.Equal(c, p.WaitExit(), 0, p.Output())
	}
	for _, o := range c.orgs { // a member whose vote was not needed ends the follower's doubt so
		if r := o.Run("concordat roots check"); r.Code == exitRefused {
			o.Run("concordat roots check " + acceptLoss.FindString(r.Errs)).Exits(0)
		} else {
			r.Exits(0)
		}
	}
}

var acceptLoss = regexp.MustCompile(`--accept-loss \d+`)
