//go:build integration

package robustness

import (
	"context"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/oplog"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/robustness/workload"
	"concordat/tests/service"
)

// deathKind is a way in which a node loses its seat.
type deathKind string

const (
	oneDies    deathKind = "a node is killed"
	twoDie     deathKind = "a node is killed, and so is the next one there"
	oneFreezes deathKind = "a node stands still until another one has its place"
)

// everyDeath has the frequent ones several times.
var everyDeath = []deathKind{oneDies, oneDies, oneDies, twoDie, oneFreezes}

// The rule: after how long a node is replaced, and how often.
const (
	silentSeconds   = 3
	maxReplacements = 1000
)

// deathDriver is a service whose dead nodes are replaced by the rule of its members.
type deathDriver struct {
	t *testing.T
	c *testcluster.Cluster
	r *rand.Rand
}

// Lets the primary and a backup of a service die under load in each way, and then nodes at random.
// New nodes take their seats, and no member votes.
func TestDeaths(t *testing.T) {
	needBinary(t)
	ctx, cancel := context.WithTimeout(context.Background(), *dying+2*runTimeout)
	defer cancel()
	c := startCluster(t, 3, frequentSnapshots)
	p := &deathDriver{t: t, c: c, r: rand.New(rand.NewPCG(*firstSeed, 5))}
	fixture.Check(t, p.c.Pass(ctx, sandbox.Action{
		Name: "set_node_replacement", Args: map[string]any{
			"silent_seconds": silentSeconds, "settle_seconds": 1, "uses": maxReplacements,
		},
	}))
	rec := oplog.NewRecorder()
	l := &workload.Clients{
		Cluster: p.c, Recorder: rec, Seed: *firstSeed, Count: clients, Keys: registers,
		Delay: clientDelay * max(1, *dying/time.Minute), // a history that can be checked
	}
	fixture.Check(t, l.Start(ctx))
	end := time.Now().Add(*dying)
	for _, how := range []deathKind{oneDies, twoDie, oneFreezes} {
		p.injectDeath(ctx, how, true)
		p.injectDeath(ctx, how, false)
	}
	for time.Now().Before(end) && !t.Failed() {
		p.injectDeath(ctx, everyDeath[p.r.IntN(len(everyDeath))], p.r.IntN(3) > 0)
	}
	for rec.ResponseCount() < minAnswers && ctx.Err() == nil {
		time.Sleep(100 * time.Millisecond)
	}
	l.Stop()
	stopped, used := rec.Now(), p.countReplacements(ctx)
	auditor := p.c.Nodes()[0]
	stopAndCheck(ctx, t, p.c, l, rec)
	out := fixture.Must(exec.Command(binary, "ledger", "show", testcluster.LedgerDir(auditor),
		"--governance", "--replay").Output())(t)
	if strings.Count(string(out), "took the seat of") != used ||
		strings.Contains(string(out), "DISCREPANCY") {
		t.Errorf("after %d replacements an auditor reads:\n%s", used, out)
	}
	t.Logf("%d nodes were replaced; no write was committed for at most %.1f s", used,
		rec.History().LongestCommitGap(stopped).Seconds())
}

// frequentSnapshots lets new nodes start from snapshots in a short run, too.
func frequentSnapshots(o *testcluster.Options) {
	o.Adjust = func(_ int, config map[string]any) {
		config["snapshots"] = map[string]any{"tx_count": 500}
	}
}

// waitOtherFullCopy waits until a node other than this one has the ledger from its beginning. A new
// node copies it in the background, and no service keeps a ledger whose last copy dies
// (docs/OPERATE.md).
func (p *deathDriver) waitOtherFullCopy(victim *sandbox.Node) {
	p.t.Helper()
	service.Wait(p.t, "another node has the whole ledger", func() bool {
		return slices.ContainsFunc(p.c.Nodes(), func(n *sandbox.Node) bool {
			return n != victim && hasFirstChunk(n)
		})
	})
}

// injectDeath takes a node's seat away, and waits until another one has it.
func (p *deathDriver) injectDeath(ctx context.Context, how deathKind, primary bool) {
	p.t.Helper()
	old := fixture.Must(p.c.WaitHealthy(ctx))(p.t)
	if !primary {
		backups := slices.DeleteFunc(p.c.Nodes(), func(n *sandbox.Node) bool { return n == old })
		old = backups[p.r.IntN(len(backups))]
	}
	p.waitOtherFullCopy(old)
	began := time.Now()
	if how == oneFreezes {
		fixture.Check(p.t, p.c.Pause(old))
	} else {
		p.c.Kill(old)
	}
	next := fixture.Must(p.c.AddPending(ctx))(p.t)
	if how == twoDie { // before or after it got the seat
		time.Sleep(time.Duration(p.r.Int64N(2 * silentSeconds * int64(time.Second))))
		p.c.Kill(next)
		next = fixture.Must(p.c.AddPending(ctx))(p.t)
	}
	waiting, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	fixture.Check(p.t, p.c.WaitPartOfNetwork(waiting, next))
	p.t.Logf("%-52s node %d has the place of node %d after %.1f s", how, next.Index, old.Index,
		time.Since(began).Seconds())
	if how == oneFreezes {
		p.resumeReplaced(old)
	}
	p.countReplacements(ctx)
}

// resumeReplaced resumes a node that lost its seat while it was paused. It must end by itself.
func (p *deathDriver) resumeReplaced(n *sandbox.Node) {
	p.t.Helper()
	fixture.Check(p.t, p.c.Resume(n))
	select {
	case <-n.Exited():
	case <-time.After(brokenDiskTimeout):
		p.t.Fatalf("node %d still runs, %s after it woke up without a place", n.Index,
			brokenDiskTimeout)
	}
	if n.Err() == nil {
		p.t.Errorf("node %d ended as if all were well", n.Index)
	}
}

// countReplacements checks that the group has its size, and returns how many nodes were replaced so
// far.
func (p *deathDriver) countReplacements(ctx context.Context) (used int) {
	p.t.Helper()
	k := fixture.Must(p.c.Client(fixture.Must(p.c.WaitHealthy(ctx))(p.t)))(p.t)
	defer k.Close()
	vote := 0
	for _, m := range fixture.Must(sandbox.FetchNodes(ctx, k))(p.t) {
		if m.Status == "Trusted" {
			vote++
		}
	}
	var network struct{ Replacements struct{ Used, Left int } }
	fixture.Check(p.t, k.GetJSON(ctx, "/node/network", &network))
	if r := network.Replacements; vote != 3 || r.Used+r.Left != maxReplacements {
		p.t.Errorf("%d nodes vote, not 3; %+v", vote, r)
	}
	return network.Replacements.Used
}
