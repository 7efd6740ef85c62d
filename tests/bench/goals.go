package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/node/tools/load"
	"concordat/tests/bench/machine"
	"concordat/tests/bench/peers"
	"concordat/tests/revision"
)

// goal is a ratio of two costs that the project wants low.
type goal struct {
	comparison
	must, aim float64 // of the ratio; 0 for none
	note      string
	refused   int   // responses with 503, where there must be none
	err       error // of the measurement
}

func newGoal(name string, must, aim float64) *goal {
	return &goal{comparison: comparison{benchRow: benchRow{name: name}}, must: must, aim: aim}
}

// goalRun measures what applications do: real handlers, pages, hot keys and history.
type goalRun struct {
	only   string
	rounds int
	length time.Duration
	// buildBase returns this program as it was in the other revision.
	buildBase    func() (string, error)
	shapes       []peers.Shape // of readers and writers
	tableSizes   []int
	transactions int // of the history
}

// runGoals measures the goals that only selects, and fails when one is missed.
func runGoals(base, only string, rounds int, length time.Duration) error {
	r := goalRun{
		only: only, rounds: rounds, length: length, shapes: manyConns,
		buildBase:  func() (string, error) { return revision.Build(".", base, "./tests/bench") },
		tableSizes: []int{10_000, 100_000, 1_000_000}, transactions: 100_000,
	}
	if rounds == 0 {
		_, err := r.buildBase()
		return err
	}
	run := machine.Describe()
	list, err := r.measureAll()
	fmt.Printf("\nBASE is %s, medians of %d rounds. %s.\n", base, rounds, run)
	return errors.Join(err, reportGoals(os.Stdout, list))
}

// measureAll goes on after a failure, so that one run gives all figures that it can.
func (r goalRun) measureAll() (list []*goal, err error) {
	for _, measure := range []func() ([]*goal, error){
		r.measureHandlers, r.measurePages, r.measureHotKeys, r.measureHistory, r.measureProofs,
	} {
		more, failed := measure()
		list, err = append(list, more...), errors.Join(err, failed)
	}
	if len(list) == 0 && err == nil {
		err = fmt.Errorf("no row begins with %q: they begin with handlers, page, hot key, history or provable",
			r.only)
	}
	return list, err
}

// selects reports whether one of the rows is to be measured.
func (r goalRun) selects(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return isSelected(name, r.only) })
}

// limitsBeside returns the limits of a ratio to the program of BASE. The goals were set against the
// second release. Beside any other revision the limit is that of the gate.
func limitsBeside(base string, must, aim float64) (float64, float64) {
	if strings.HasPrefix(filepath.Base(filepath.Dir(base)), revision.Second) {
		return must, aim
	}
	return maxCPURatio, 0
}

// takeTurns measures all rounds of a goal. Each has 4 or 8 turns, half of them for each cost.
func (r goalRun) takeTurns(g *goal, measure [2]measureFunc, turns int, length time.Duration) {
	for round := range r.rounds {
		cost, err := measureRound(measure, roundOrder[round*turns%len(roundOrder):][:turns], length)
		if err != nil {
			g.err = err
			return
		}
		g.recordRound(cost)
	}
}

// reportGoals writes the table, and fails when a goal is missed.
func reportGoals(w io.Writer, list []*goal) error {
	fmt.Fprint(w, "\n| row | µs CPU | ÷ µs CPU | ratio (least–most) | must | aim | met | |\n"+
		"|---|---|---|---|---|---|---|---|\n")
	formatLimit := func(limit float64) string {
		if limit == 0 {
			return ""
		}
		return fmt.Sprintf("≤ %g", limit)
	}
	var missed []error
	for _, g := range list {
		figures, met := "– | – | –", ""
		if len(g.ratios) > 0 {
			figures = fmt.Sprintf("%.1f | %.1f | %.2f", machine.Median(g.cost[1]),
				machine.Median(g.cost[0]), machine.Median(g.ratios))
		}
		if len(g.ratios) > 1 {
			figures += fmt.Sprintf(" (%.2f–%.2f)", slices.Min(g.ratios), slices.Max(g.ratios))
		}
		if err := g.check(); err != nil {
			met, missed = "**no**", append(missed, fmt.Errorf("%s: %w", g.name, err))
		} else if g.must > 0 {
			met = "yes"
		}
		fmt.Fprintf(w, "| %s | %s | %s | %s | %s | %s |\n", g.name, figures, formatLimit(g.must),
			formatLimit(g.aim), met, g.note)
	}
	return errors.Join(missed...)
}

// check says why the goal is missed.
func (g *goal) check() error {
	switch ratio := machine.Median(g.ratios); {
	case g.err != nil:
		return g.err
	case g.refused > 0:
		return fmt.Errorf("%d requests got 503, and none may", g.refused)
	case g.must == 0 || ratio > 0 && ratio <= g.must:
		return nil
	default:
		return fmt.Errorf("the ratio is %.3f, and must be at most %g", ratio, g.must)
	}
}

// sendLoad keeps one request open on each connection. It sends at least one, also if the time was
// up before the first could be sent.
func sendLoad(length time.Duration, callers ...load.Caller) (sample load.Sample, err error) {
	for err == nil && len(sample.Times)+sample.Refused == 0 {
		sample, err = load.ClosedLoop(callers, 1, length)
	}
	return sample, err
}

// checkAccepted fails load that was partly refused.
func checkAccepted(sample load.Sample, err error) error {
	if err == nil && sample.Refused > 0 {
		return fmt.Errorf("%d requests got 503", sample.Refused)
	}
	return err
}

// microsecondsEach divides CPU time among operations.
func microsecondsEach(used time.Duration, operations int) float64 {
	return used.Seconds() * 1e6 / float64(max(operations, 1))
}

// scriptEndpoint describes a function of a module, for users with a certificate. It has the
// defaults, and so a pristine interpreter for each request.
func scriptEndpoint(module, function, mode string) map[string]any {
	return map[string]any{
		"js_module": module, "js_function": function, "mode": mode,
		"authn_policies": []string{"user_cert"},
	}
}

// scriptsDir has the sources in JavaScript.
const scriptsDir = "tests/bench/js"

// writeTablesApp writes the application of the pages, hot keys and history.
func writeTablesApp(dir string, _ int) error {
	const module = "tables.js"
	source, err := os.ReadFile(filepath.Join(scriptsDir, module))
	if err != nil {
		return err
	}
	return writeApp(dir, appEndpoints{
		"/js/row/{key}":              {"get": scriptEndpoint(module, "row", "readonly")},
		"/js/page/{key}":             {"get": scriptEndpoint(module, "page", "readonly")},
		"/js/count/{key}/{steps}":    {"post": scriptEndpoint(module, "count", "readwrite")},
		"/js/history/{first}/{last}": {"get": scriptEndpoint(module, "history", "readonly")},
	}, map[string]string{module: string(source)})
}
