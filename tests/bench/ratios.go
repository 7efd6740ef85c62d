package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"concordat/node/tools/develop/load"
	"concordat/tests/bench/hardware"
	"concordat/tests/bench/page"
	"concordat/tests/bench/peers"
	"concordat/tests/revision"
)

// costRatio is a ratio of two costs.
type costRatio struct {
	comparison
	err error // of the measurement
}

func newCostRatio(name string) *costRatio {
	return &costRatio{comparison: comparison{benchRow: benchRow{name: name}}}
}

// baseVersion names the yardstick for costs that have no other.
const baseVersion = "the previous release"

// buildBaseVersion returns this program as it was in baseVersion.
func buildBaseVersion() (string, error) {
	return revision.Build(".", revision.Newest().Commit, "./tests/bench")
}

// sectionRun says what to measure, and for how long.
type sectionRun struct {
	only   string
	rounds int
	length time.Duration
	small  bool   // the run only shows that measuring works
	plots  string // their folder; "" for none
	// program is the concordat that the section sites runs.
	program string
	// buildBase is buildBaseVersion, except in tests.
	buildBase    func() (string, error)
	shapes       []peers.Shape // of readers and writers
	tableSizes   []int
	transactions int // of the history
}

func newSectionRun() sectionRun {
	return sectionRun{
		shapes: manyConns, tableSizes: []int{10_000, 100_000, 1_000_000}, transactions: 100_000,
		buildBase: buildBaseVersion,
	}
}

// size picks the amount of data for this run.
func (r sectionRun) size(whole, small int) int {
	if r.small {
		return small
	}
	return whole
}

// printApps measures what applications do: real handlers, pages, hot keys, history and proofs.
func (r sectionRun) printApps(w io.Writer) error {
	list, err := r.measureAll()
	return errors.Join(err, printRatios(w, list))
}

// measureAll goes on after a failure, so that one run gives all figures that it can.
func (r sectionRun) measureAll() (list []*costRatio, err error) {
	for _, measure := range []func() ([]*costRatio, error){
		r.measureHandlers, r.measurePages, r.measureHotKeys, r.measureHistory, r.measureProofs,
		r.measureOrgCert,
	} {
		more, failed := measure()
		list, err = append(list, more...), errors.Join(err, failed)
	}
	if len(list) == 0 && err == nil {
		err = fmt.Errorf("no row begins with %q: they begin with handlers, page, hot key, history, provable or org_cert",
			r.only)
	}
	return list, err
}

// selects reports whether one of the rows is to be measured.
func (r sectionRun) selects(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return isSelected(name, r.only) })
}

// takeTurns measures all rounds of a ratio. Each has 4 or 8 turns, half of them for each cost.
func (r sectionRun) takeTurns(g *costRatio, measure [2]measureFunc, turns int,
	length time.Duration) {
	for round := range r.rounds {
		cost, err := measureRound(measure, roundOrder[round*turns%len(roundOrder):][:turns], length)
		if err != nil {
			g.err = err
			return
		}
		g.recordRound(cost)
	}
}

// printRatios writes the table, and fails if a row could not be measured.
func printRatios(w io.Writer, list []*costRatio) error {
	page.Head(w, "one ÷ the other", "µs CPU", "÷ µs CPU", "ratio")
	var failed []error
	for _, g := range list {
		if g.err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", g.name, g.err))
			continue
		}
		page.Row(w, g.name, hardware.Median(g.cost[1]), hardware.Median(g.cost[0]),
			page.Spread(g.ratios))
	}
	return errors.Join(failed...)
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
