//go:build integration

package robustness

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/robustness/oplog"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/robustness/workload"
	"concordat/tests/service"
)

// Size of a history.
const (
	minAnswers  = 2000
	clients     = 8
	waiters     = 4 // further clients
	registers   = 5
	clientDelay = 5 * time.Millisecond
	// checkTimeout bounds the search for a linearization. Finding none in this time is a failure.
	checkTimeout = time.Minute
	// runTimeout bounds one history.
	runTimeout = 5 * time.Minute
)

// TestHistories breaks services while clients use them, and checks the responses that the clients
// got.
func TestHistories(t *testing.T) {
	needBinary(t)
	for i := range *histories {
		seed := *firstSeed + uint64(i)
		p := choosePlan(i, rand.New(rand.NewPCG(seed, 1)))
		if *onlyFault != "" {
			p.faults = []fault{fault(*onlyFault)}
		}
		t.Run(fmt.Sprintf("%d-nodes-%d", seed, p.nodes), func(t *testing.T) {
			runHistory(t, seed, p)
		})
	}
}

// The harness finds nothing wrong in a service without faults.
func TestOneNode(t *testing.T) {
	needBinary(t)
	runHistory(t, 0, faultPlan{nodes: 1})
}

func runHistory(t *testing.T, seed uint64, p faultPlan) {
	ctx, cancel := context.WithTimeout(context.Background(), runTimeout)
	defer cancel()
	c := startCluster(t, p.nodes, p.configure)
	rec := oplog.NewRecorder()
	l := &workload.Clients{
		Cluster: c, Recorder: rec, Seed: seed, Count: clients, Keys: registers, Delay: clientDelay,
		Waiting: waiters,
	}
	if p.app == builtinLedger {
		l.Entries, l.Count, l.Waiting = true, 0, clients+waiters
	}
	fixture.Check(t, l.Start(ctx))
	b := &faultInjector{t, c, rand.New(rand.NewPCG(seed, 2)), l}
	var broken error
	for _, f := range p.faults {
		if broken = b.injectAndRecover(ctx, f); broken != nil {
			break
		}
	}
	for broken == nil && rec.ResponseCount() < minAnswers && ctx.Err() == nil {
		time.Sleep(100 * time.Millisecond)
	}
	l.Stop()
	fixture.Check(t, broken)
	stopAndCheck(ctx, t, c, l, rec)
	checkCoverage(t, rec.History(), p.app)
}

// configure sets the application, and lets every third node redirect instead of forwarding.
func (p faultPlan) configure(o *testcluster.Options) {
	if p.app == builtinLedger {
		o.App, o.Builtin = "", "ledger"
	}
	o.Adjust = func(node int, config map[string]any) {
		if node%3 != 2 {
			return
		}
		for _, i := range service.Interfaces(config) {
			i.(map[string]any)["redirections"] = service.Redirecting()["redirections"]
		}
	}
}

// checkCoverage fails if a kind of operation was never answered, and so never checked.
func checkCoverage(t *testing.T, h *oplog.History, app application) {
	t.Helper()
	kinds := []oplog.Kind{oplog.Swap, oplog.ReadPlain, oplog.ReadRange}
	if app == builtinLedger {
		kinds = []oplog.Kind{oplog.Tick, oplog.ReadList}
	}
	for _, kind := range append(kinds, oplog.Write, oplog.ReadLatest, oplog.Refusal) {
		answered := func(op oplog.Op) bool { return op.Kind == kind && op.Answer != 0 }
		if !slices.ContainsFunc(h.Ops, answered) {
			t.Errorf("no %s was answered", kind)
		}
	}
	if !slices.ContainsFunc(h.Ops, func(op oplog.Op) bool { return op.Replay != nil }) {
		t.Error("no write with a key was answered twice")
	}
}

// stopAndCheck waits until all nodes agree, stops them, and checks the history and the ledgers.
func stopAndCheck(ctx context.Context, t *testing.T, c *testcluster.Cluster, l *workload.Clients,
	rec *oplog.Recorder) {
	t.Helper()
	leader := fixture.Must(c.WaitHealthy(ctx))(t)
	resolving, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	open := fixture.Must(l.Resolve(resolving, leader))(t)
	if open > 0 {
		t.Errorf("the outcome of %d transactions stays open", open)
	}
	fence := commitFence(ctx, t, c, l.Entries)
	var entries []oplog.Change
	if l.Entries {
		entries = fixture.Must(l.FetchEntries(ctx, leader))(t)
	}
	nodes := c.Nodes()
	fixture.NoError(t, c.Stop(), "the nodes ended badly")
	if c.Net != nil && len(c.Net.UnknownDialers()) > 0 {
		t.Errorf("connections came from processes that are no nodes: %q", c.Net.UnknownDialers())
	}
	final := compareLedgers(t, c, nodes, fence)
	final.Changes = append(final.Changes, entries...)
	verifyLedgers(t, c, nodes[:1]) // the others have the same bytes
	h := rec.History()
	if *keepDir != "" {
		fixture.NoError(t, h.Save(c.File("history.json")))
	}
	started := time.Now()
	if err := oplog.Check(h, final, checkTimeout); err != nil {
		file := c.File("history.json")
		t.Errorf("%v\nthe history is in %s (saving: %v)", err, file, h.Save(file))
	}
	logSummary(t, h, rec.ResponseCount(), time.Since(started))
}

// resolveTimeout bounds how long transactions may stay undecided after the last fault has ended.
const resolveTimeout = 30 * time.Second

func logSummary(t *testing.T, h *oplog.History, answers int, took time.Duration) {
	t.Helper()
	count := map[oplog.Outcome]int{}
	kinds := map[oplog.Kind]int{}
	for i := range h.Ops {
		count[h.Ops[i].Outcome]++
		if h.Ops[i].Answer != 0 {
			kinds[h.Ops[i].Kind]++
		}
	}
	if answers < minAnswers {
		t.Errorf("only %d operations were answered, want %d", answers, minAnswers)
	}
	t.Logf("%d operations, %d answered (%v); %d statuses; outcomes %v; checked in %.1f s",
		len(h.Ops), answers, kinds, len(h.Statuses), count, took.Seconds())
}
