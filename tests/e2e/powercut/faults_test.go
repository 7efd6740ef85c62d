//go:build integration

package powercut

import (
	"flag"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
)

var (
	onlyFault = flag.String("fault", "", "the lasting fault of all rounds, or `each` for one after the other")
	within    = flag.Duration("within", 0, "how soon the service must commit in spite of a fault; 0 for no limit")
)

// lastingFaults each cut the power, and start what can run. They return what ends the fault.
var lastingFaults = map[string]func(*faultRound) (repair func()){
	"node-off": (*faultRound).leaveNodeOff, "wrong-clock": (*faultRound).setClockWrong,
	"one-way-link": (*faultRound).blockLink, "old-disk": (*faultRound).restoreOldDisk,
	"dead-follower": (*faultRound).leaveFollowerDead,
}

// faultRound is one power cut, after which something of one organisation stays broken.
type faultRound struct {
	*consortium
	random   *rand.Rand
	network  *network
	founding string // copies of the nodes' folders, from the first service
	victim   *orgs.Org
	others   []*orgs.Org
}

// While one fault lasts, two nodes must commit again, and have all that was committed. No person
// acts. After the repair all must be well.
func TestLastingFaults(t *testing.T) {
	t.Parallel()
	names := slices.Sorted(maps.Keys(lastingFaults))
	if *onlyFault != "" && *onlyFault != "each" && lastingFaults[*onlyFault] == nil {
		t.Fatalf("-fault %s: want each, or one of %v", *onlyFault, names)
	}
	list := newOrgs(t)
	r := &faultRound{network: newNetwork(t, list), random: rand.New(rand.NewPCG(*seed, 0))}
	r.consortium = foundWith(t, list)
	r.founding = r.copyRunningNodes()
	for round := range *rounds {
		name := *onlyFault
		switch name {
		case "":
			name = names[r.random.IntN(len(names))]
		case "each":
			name = names[round%len(names)]
		}
		shuffled := r.shuffleOrgs()
		r.victim, r.others = shuffled[0], shuffled[1:]
		t.Logf("round %d of seed %d: %s of %s", round, *seed, name, r.victim.Name)
		repair := lastingFaults[name](r)
		r.checkMajorityServes()
		repair()
		r.checkWell()
		if t.Failed() {
			return
		}
	}
	r.audit()
}

func (r *faultRound) shuffleOrgs() (list []*orgs.Org) {
	for _, i := range r.random.Perm(len(r.orgs)) {
		list = append(list, r.orgs[i])
	}
	return list
}

func (r *faultRound) checkMajorityServes() {
	r.load.checkValuesAt(r.T, r.clients, len(r.others))
	took := time.Since(r.started)
	r.Logf("commits in spite of the fault after %.1f s", took.Seconds())
	if *within > 0 && took > *within {
		r.Errorf("that is later than %s", *within)
	}
}

// cutAll cuts the power of all nodes and followers, and starts some of the followers again.
func (c *consortium) cutAll(followers ...*orgs.Org) {
	c.signalFollowers(syscall.SIGKILL)
	c.cut()
	for _, o := range c.orgs {
		o.Follower.Kill()
	}
	for _, o := range followers {
		o.StartFollower()
	}
}

func (r *faultRound) leaveNodeOff() func() {
	r.cutAll(r.orgs...)
	r.start(r.others...)
	return r.victim.StartNode
}

func (r *faultRound) leaveFollowerDead() func() {
	r.cutAll(r.others...)
	r.start(r.shuffleOrgs()...)
	return r.victim.StartFollower
}

// restoreOldDisk gives a node a copy that lacks the last commits, or all since the founding.
func (r *faultRound) restoreOldDisk() func() {
	older := r.founding
	if r.random.IntN(2) == 0 {
		r.Log("the disk is one of the present service")
		older = r.copyRunningNodes()
	}
	r.load.waitCommits(r.T)
	r.cutAll(r.orgs...)
	disk := r.victim.Path("node")
	fixture.Check(r, os.RemoveAll(disk))
	fixture.Check(r, exec.Command("cp", "-a", filepath.Join(older, r.victim.Name), disk).Run())
	r.start(r.shuffleOrgs()...)
	return func() {} // the node fetches what it lacks
}

// blockLink keeps one or both of the other nodes from connecting to the victim's, or the reverse.
// That holds for the port for nodes, or for both ports.
func (r *faultRound) blockLink() func() {
	from, targets := r.others[:1+r.random.IntN(2)], []*orgs.Org{r.victim}
	if r.random.IntN(2) == 0 {
		from, targets = targets, from
	}
	var to []string
	ports := 1 + r.random.IntN(2)
	for _, o := range targets {
		to = append(to, []string{o.PeerAddress(), o.Address}[:ports]...)
	}
	for _, o := range from {
		r.Logf("the node of %s cannot connect to %v", o.Name, to)
	}
	r.cutAll(r.orgs...)
	r.network.block(from, to, func() { r.start(r.shuffleOrgs()...) })
	return r.network.unblock
}

var (
	clockOffsets = []time.Duration{
		2 * time.Hour, -2 * time.Hour, 400 * 24 * time.Hour, -400 * 24 * time.Hour,
	}
	logTime = regexp.MustCompile(`time=(\S+)`)
)

// setClockWrong starts the node with the wrong clock first, so that it can lead.
func (r *faultRound) setClockWrong() func() {
	offset := clockOffsets[r.random.IntN(len(clockOffsets))]
	r.Log("the clock is off by", offset)
	r.cutAll(r.orgs...)
	r.victim.StartNodeWith(func(cmd *exec.Cmd) error { return startWithClock(r.T, cmd, offset) })
	r.victim.Node.WaitOutput("node started")
	text := logTime.FindStringSubmatch(r.victim.Node.Output())[1]
	logged := fixture.Must(time.Parse(time.RFC3339, text))(r)
	fixture.Equal(r, time.Until(logged).Round(time.Hour), offset, "the node's clock")
	r.start(r.others...)
	return func() { r.restart(r.victim) }
}
