//go:build integration

package robustness

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/oplog"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/robustness/workload"
)

// Kills the primary of a service under load, again and again, and replaces it by a new node with a
// proposal. At the end none of the first nodes is left, and nothing that was reported as committed
// is lost.
func TestLeadersKilledInARow(t *testing.T) {
	needBinary(t)
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(*rounds+2)*time.Minute)
	defer cancel()
	c := startCluster(t, 3)
	rec := oplog.NewRecorder()
	l := &workload.Clients{
		Cluster: c, Recorder: rec, Seed: *firstSeed, Count: clients, Keys: registers,
		Delay: clientDelay,
	}
	fixture.Check(t, l.Start(ctx))
	proofs := &receiptSamples{
		t: t, c: c, r: rand.New(rand.NewPCG(*firstSeed, 3)), taken: map[ledger.TxID][]byte{},
	}
	for round := range *rounds {
		leader := fixture.Must(c.WaitHealthy(ctx))(t)
		proofs.collect(ctx, leader, rec)
		started := time.Now()
		c.Kill(leader)
		next := fixture.Must(c.Replace(ctx, leader))(t, "round", round+1)
		t.Logf("round %2d: node %d was killed, node %d took its place after %.1f s", round+1,
			leader.Index, next.Index, time.Since(started).Seconds())
	}
	for rec.ResponseCount() < minAnswers && ctx.Err() == nil {
		time.Sleep(100 * time.Millisecond)
	}
	l.Stop()
	leader := fixture.Must(c.WaitHealthy(ctx))(t)
	proofs.collect(ctx, leader, rec)
	proofs.refetchAll(ctx, leader)
	stopAndCheck(ctx, t, c, l, rec)
	proofs.verify()
	verifyLedgers(t, c, c.All())
}

// receiptSamples are receipts, by transaction.
type receiptSamples struct {
	t     *testing.T
	c     *testcluster.Cluster
	r     *rand.Rand
	taken map[ledger.TxID][]byte
	again [][]byte
}

// perRound is the number of receipts taken before each primary dies.
const perRound = 5

// collect fetches receipts of writes that were reported as committed since the last call.
func (p *receiptSamples) collect(ctx context.Context, n *sandbox.Node, rec *oplog.Recorder) {
	p.t.Helper()
	ids := rec.Committed()
	for range perRound {
		if len(ids) == 0 {
			return
		}
		id := ids[p.r.IntN(len(ids))]
		if b, ok := p.fetch(ctx, n, id); ok {
			p.taken[id] = b
		}
	}
}

// refetchAll fetches all receipts again, from a node that did not exist at first.
func (p *receiptSamples) refetchAll(ctx context.Context, n *sandbox.Node) {
	p.t.Helper()
	for id := range p.taken {
		if b, ok := p.fetch(ctx, n, id); ok {
			p.again = append(p.again, b)
		}
	}
}

// fetchTimeout bounds the time for making one receipt, because the node reads old ledger files.
const fetchTimeout = 20 * time.Second

func (p *receiptSamples) fetch(ctx context.Context, n *sandbox.Node,
	id ledger.TxID) ([]byte, bool) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	k := fixture.Must(p.c.Client(n))(p.t)
	defer k.Close()
	b, err := k.Receipt(ctx, id)
	fixture.NoError(p.t, err, "node", n.Index, "receipt of", id)
	return b, err == nil
}

func (p *receiptSamples) verify() {
	p.t.Helper()
	cert := fixture.File(p.t, p.c.File("service_cert.pem"))
	for id, b := range p.taken {
		v, err := receipt.Verify(b, cert, receipt.Options{})
		if err != nil {
			p.t.Errorf("the receipt of %s, taken before its leader died: %v", id, err)
		} else if v.TxID != id {
			p.t.Errorf("the receipt of %s is of %s", id, v.TxID)
		}
	}
	for _, b := range p.again {
		if _, err := receipt.Verify(b, cert, receipt.Options{}); err != nil {
			p.t.Errorf("a receipt taken at the end: %v", err)
		}
	}
	if len(p.taken) < *rounds || len(p.again) < len(p.taken) {
		p.t.Errorf("%d receipts were taken while %d leaders died, and %d at the end: that shows nothing", len(p.taken), *rounds, len(p.again))
	}
	p.t.Logf("%d receipts from before, %d from the end verify", len(p.taken), len(p.again))
}
