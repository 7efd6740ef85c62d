package main

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"concordat/tests/bench/peers"
	"concordat/tests/fixture"
	"concordat/tests/revision"
)

func TestMain(m *testing.M) {
	runIfChild()
	os.Exit(m.Run())
}

// needNodes prepares a test that starts nodes.
func needNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("starts services")
	}
	t.Chdir(fixture.Root(t))
}

// tinyRun has this program as BASE too. Its figures mean nothing.
func tinyRun() goalRun {
	return goalRun{
		rounds: 1, length: 5 * time.Millisecond, shapes: peers.Connections(2),
		buildBase: os.Executable, tableSizes: []int{100, 1100}, transactions: 200,
	}
}

func TestEveryGoalIsMeasured(t *testing.T) {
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
	fixture.SlicesEqual(t, names, []string{
		"handlers: json ÷ BASE", "handlers: zod ÷ BASE", "handlers: sort ÷ BASE",
		"handlers: regex ÷ BASE", "handlers: decimal ÷ BASE", "handlers: bigint ÷ BASE",
		"handlers: sha ÷ BASE", "handlers: proto ÷ BASE", "handlers: geometric mean ÷ BASE",
		"page of 20 ÷ one row: JavaScript at 100 rows", "page of 20 ÷ one row: Go at 100 rows",
		"page of 20 ÷ one row: JavaScript at 1100 rows", "page of 20 ÷ one row: Go at 1100 rows",
		"hot key ÷ own keys: short handler", "hot key ÷ own keys: 3 ms handler",
		"history: ranges of 20 ÷ BASE", "history: one range of 200 ÷ BASE in ranges of 20",
		"provable write ÷ write with a receipt: JavaScript",
		"provable write ÷ write with a receipt: Go",
	})
}

func TestWrongAnswersFailAGoal(t *testing.T) {
	needNodes(t)
	s := fixture.Must(startService(serviceOptions{nodes: 1, app: writeTablesApp}))(t)
	defer s.stop()
	g := newGoal("counter", 0, 0)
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

func TestMissedGoalsFail(t *testing.T) {
	for _, tt := range []struct {
		ratios  []float64
		refused int
		err     error
		line    string
		fails   string
	}{
		{ratios: []float64{9, 2.5, 1}, line: "| row | 5.0 | 2.0 | 2.50 (1.00–9.00) | ≤ 2.5 | ≤ 1.3 | yes |"},
		{ratios: []float64{2.6, 2.7, 1}, line: "| **no** |", fails: "row: the ratio is 2.600"},
		{ratios: []float64{-1}, line: "| **no** |", fails: "row: the ratio is -1.000"},
		{ratios: []float64{1}, refused: 1, line: "| **no** |", fails: "row: 1 requests got 503"},
		{err: errors.New("out of memory"), line: "| row | – | – | – |", fails: "row: out of memory"},
	} {
		g := newGoal("row", 2.5, 1.3)
		g.ratios, g.cost, g.refused, g.err = tt.ratios, [2][]float64{{2}, {5}}, tt.refused, tt.err
		var out strings.Builder
		fixture.FailsOrNoError(t, reportGoals(&out, []*goal{g}), tt.fails)
		fixture.Contains(t, out.String(), tt.line)
	}
}

func TestMeanIsGeometric(t *testing.T) {
	a, b, mean := newGoal("a", 0, 0), newGoal("b", 0, 0), newGoal("mean", 0.62, 0)
	a.recordRound([2]float64{8, 2})
	b.recordRound([2]float64{2, 2})
	mean.recordMean([]*goal{a, b})
	var out strings.Builder
	fixture.Check(t, reportGoals(&out, []*goal{mean}))
	fixture.Contains(t, out.String(), "| mean | 2.0 | 4.0 | 0.50 |")

	b.err = errors.New("another answer")
	mean.recordMean([]*goal{a, b})
	fixture.Fails(t, reportGoals(io.Discard, []*goal{mean}), "mean: b failed")
}

func TestGoalsHoldBesideTheSecondRelease(t *testing.T) {
	for commit, want := range map[string]float64{revision.Second: 0.62, revision.First: 1.10} {
		must, _ := limitsBeside(".cache/revisions/"+commit+"00/bench", 0.62, 0.45)
		fixture.Equal(t, must, want, commit)
	}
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
		"Concordat with JavaScript: write, committed, 1",
	})
}
