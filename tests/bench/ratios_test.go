//go:build integration

package main

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"concordat/node/host/config"
	"concordat/tests/bench/peers"
	"concordat/tests/fixture"
)

func TestMain(m *testing.M) {
	runIfChild()
	os.Exit(m.Run())
}

// needNodes prepares a test that starts nodes.
func needNodes(t *testing.T) {
	t.Chdir(fixture.Root(t))
}

// tinyRun has this program as baseVersion too. Its figures mean nothing.
func tinyRun() sectionRun {
	return sectionRun{
		rounds: 1, length: 5 * time.Millisecond, shapes: peers.Connections(2),
		buildBase: os.Executable, tableSizes: []int{100, 1100}, transactions: 200,
	}
}

func TestEveryRatioIsMeasured(t *testing.T) {
	needNodes(t)
	if _, err := exec.LookPath("npm"); err != nil {
		fixture.Missing(t, "npm")
	}
	var names []string
	for _, g := range fixture.Must(tinyRun().measureAll())(t) {
		fixture.NoError(t, g.err, g.name)
		fixture.Equal(t, len(g.ratios), 1, g.name)
		names = append(names, g.name)
	}
	const base = " ÷ the previous release"
	fixture.SlicesEqual(t, names, []string{
		"handlers: json" + base, "handlers: zod" + base, "handlers: sort" + base,
		"handlers: regex" + base, "handlers: decimal" + base, "handlers: bigint" + base,
		"handlers: sha" + base, "handlers: proto" + base, "handlers: geometric mean" + base,
		"page of 20 ÷ one row: JavaScript at 100 rows", "page of 20 ÷ one row: Go at 100 rows",
		"page of 20 ÷ one row: JavaScript at 1,100 rows", "page of 20 ÷ one row: Go at 1,100 rows",
		"hot key ÷ own keys: short handler", "hot key ÷ own keys: 3 ms handler",
		"history: ranges of 20" + base, "history: one range of 200" + base + " in ranges of 20",
		"provable write ÷ write with a receipt: JavaScript",
		"provable write ÷ write with a receipt: Go",
		"org_cert ÷ user_cert: JavaScript", "org_cert ÷ user_cert: Go",
	})
}

// On a slow machine it takes minutes to fill the second service of a ratio.
func TestNodesKeepTheIdleConnectionsOfAMeasurement(t *testing.T) {
	needNodes(t)
	s := fixture.Must(startService(serviceOptions{nodes: 1}))(t)
	defer s.stop()
	node, _, err := config.Read(fixture.File(t, s.Nodes()[0].Dir, "config.json"))
	fixture.Check(t, err)
	fixture.Equal(t, node.IdleTimeout.Duration, connTimeout)
}

func TestWrongAnswersFailARatio(t *testing.T) {
	needNodes(t)
	s := fixture.Must(startService(serviceOptions{nodes: 1, app: writeTablesApp}))(t)
	defer s.stop()
	g := newCostRatio("counter")
	tinyRun().compareHandler(g, servicePair{s, s}, countRequest("key", 0))
	fixture.Fails(t, g.err, `from byte 9 on the response is "2,`)

	c := fixture.Must(s.nodes[0].dial())(t)
	defer c.Close()
	fixture.Fails(t, c.checkCounter("key", 3), "the counter is 2 after 3 accepted requests")
}

func TestUnknownRowIsRefused(t *testing.T) {
	r := tinyRun()
	r.only = "pages"
	fixture.Fails(t, fixture.Err(r.measureAll()), `no row begins with "pages"`)
}

func TestMeanIsGeometric(t *testing.T) {
	a, b, mean := newCostRatio("a"), newCostRatio("b"), newCostRatio("mean")
	a.recordRound([2]float64{8, 2})
	b.recordRound([2]float64{2, 2})
	mean.recordMean([]*costRatio{a, b})
	var out strings.Builder
	fixture.Check(t, printRatios(&out, []*costRatio{mean}))
	fixture.Contains(t, out.String(), "| mean | 2.00 | 4.00 | 0.50 |")

	b.err = errors.New("another answer")
	mean.recordMean([]*costRatio{a, b})
	fixture.Fails(t, printRatios(io.Discard, []*costRatio{mean}), "mean: b failed")
}

func TestWritesBesideOtherSystemsAreAccepted(t *testing.T) {
	needNodes(t)
	var measured []string
	for _, p := range []peers.Peer{committedWriters()[0], scriptedScenario().asPeer()} {
		target := fixture.Must(p.Start(1))(t)
		defer target.Stop()
		for _, op := range target.Operations {
			c := fixture.Must(op.Dial(0))(t)
			defer c.Close()
			fixture.Check(t, checkAccepted(sendLoad(time.Millisecond, c)), op.Name)
			for _, shape := range op.Shapes {
				measured = append(measured, p.Name+": "+op.Name+", "+shape.String())
			}
		}
	}
	fixture.SlicesEqual(t, measured, []string{
		"Concordat: write, committed, 64", "Concordat with JavaScript: write, 64",
		"Concordat with JavaScript: write, committed, 64",
		"Concordat with JavaScript: write, committed, 1", "Concordat with JavaScript: read, 64",
	})
}
