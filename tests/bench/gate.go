package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"concordat/js-apps/runtime"
	"concordat/tests/bench/hardware"
	"concordat/tests/revision"
)

// maxCPURatio bounds the CPU time of a transaction, compared with before.
const maxCPURatio = 1.10

// Scripts have limits of their own. The handlers are always compared with the default engine of
// baseVersion, and their geometric mean has the limit.
const (
	maxShortCallRatio     = 1.2
	maxHandlerRatio       = 1.15
	maxMaskedHandlerRatio = 1.3
)

// runGate compares this working copy with another revision. Services of both run side by side and
// take turns, so that other load on the machine affects both.
func runGate(base, only string, rounds int, length time.Duration) error {
	old, err := revision.Build(".", base, "./tests/bench")
	if err == nil && rounds == 0 {
		_, err = buildBaseVersion()
	}
	if err != nil || rounds == 0 { // the rest is measured when the machine is quiet
		return err
	}
	var list []*comparison
	for _, p := range gatedScenarios() {
		more, err := p.filterRows(only).compareBinaries([2]string{old}, rounds, length)
		if err != nil {
			return err
		}
		list = append(list, more...)
	}
	handlers, err := sectionRun{
		only: only, rounds: rounds, length: length / 2, buildBase: buildBaseVersion,
	}.measureHandlers()
	return errors.Join(reportRegressions(os.Stdout, base, list), err,
		reportHandlers(os.Stdout, handlers, runtime.Form() == runtime.MaskedForm))
}

// reportHandlers writes the table of measureHandlers, and fails if their mean is above its limit.
func reportHandlers(w io.Writer, list []*costRatio, masked bool) error {
	if len(list) == 0 {
		return nil
	}
	if err := printRatios(w, list); err != nil || len(list) <= len(handlerNames) {
		return err // only all of them have a mean
	}
	limit := maxHandlerRatio
	if masked {
		limit = maxMaskedHandlerRatio
	}
	if mean := list[len(handlerNames)]; mean.ratios[0] > limit {
		return fmt.Errorf("%s is %.2f, above its limit of %g", mean.name, mean.ratios[0], limit)
	}
	return nil
}

// compareBinaries measures all rows of a scenario on a service of each binary.
func (p scenario) compareBinaries(binaries [2]string, rounds int,
	length time.Duration) (list []*comparison, err error) {
	if len(p.rows) == 0 {
		return nil, nil
	}
	pair, err := p.startPair(binaries)
	if err != nil {
		return nil, err
	}
	defer pair.stop()
	for _, r := range p.rows {
		d := &comparison{benchRow: r}
		if err := d.runRounds(pair, [2]benchRow{r, r}, rounds, length); err != nil {
			return nil, fmt.Errorf("%s: %w", r.name, err)
		}
		list = append(list, d)
	}
	return list, nil
}

// servicePair is a service of another revision, and one of this working copy.
type servicePair [2]*benchService

// startPair starts the scenario with each binary; "" is this program.
func (p scenario) startPair(binaries [2]string) (pair servicePair, err error) {
	if os.Getenv("GOGC") == "" { // the same for both: older measured nodes do not pace collections
		os.Setenv("GOGC", "100")
		defer os.Unsetenv("GOGC")
	}
	for i, binary := range binaries {
		p.options.binary = binary
		s, err := p.startPrepared()
		if err != nil {
			pair.stop()
			return servicePair{}, fmt.Errorf("a service of %s: %w", cmp.Or(binary, "this program"),
				err)
		}
		pair[i] = s
	}
	return pair, nil
}

func (pair servicePair) stop() {
	for _, s := range pair {
		if s != nil {
			_ = s.stop()
		}
	}
}

// comparison is one row on two services.
type comparison struct {
	benchRow
	ratios []float64 // second to first, one for each round
	cost   [2][]float64
}

// roundOrder is the Thue-Morse sequence. If the machine slows down or speeds up, both are affected
// equally. Both also run equally often right after themselves, while the node still moves the
// values just written. With the order old, new, new, old the new one seemed to cost 6 % more.
var roundOrder = []int{0, 1, 1, 0, 1, 0, 0, 1}

// runRounds measures both services alternately. A row that seems to cost more is measured for as
// many rounds again.
func (d *comparison) runRounds(pair [2]*benchService, rows [2]benchRow, rounds int,
	length time.Duration) error {
	var measure [2]measureFunc
	for i, s := range pair {
		f, done, err := s.prepareRow(rows[i])
		if err != nil {
			return err
		}
		defer done()
		measure[i] = f
	}
	for round := 0; round < rounds || round < 2*rounds &&
		(round > rounds || d.isRegression()); round++ {
		sequence := roundOrder
		if d.figure != nil { // such a figure takes long
			sequence = roundOrder[round%2*2:][:2]
		}
		cost, err := measureRound(measure, sequence, length)
		if err != nil {
			return err
		}
		d.recordRound(cost)
	}
	return nil
}

// measureRound returns the mean cost of each of two, which take turns in a sequence.
func measureRound(measure [2]measureFunc, sequence []int,
	length time.Duration) (cost [2]float64, err error) {
	for _, i := range sequence {
		c, err := measure[i](length)
		if err != nil {
			return cost, err
		}
		cost[i] += c / float64(len(sequence)/2)
	}
	return cost, nil
}

// recordRound adds the result of one round.
func (d *comparison) recordRound(cost [2]float64) {
	for i := range cost {
		d.cost[i] = append(d.cost[i], cost[i])
	}
	d.ratios = append(d.ratios, cost[1]/cost[0])
	fmt.Fprintf(os.Stderr, "%-58s %9.6g ÷ %9.6g = %.2f\n", d.name, cost[1], cost[0],
		cost[1]/cost[0])
}

// isRegression reports whether the median is above the limit and the cost grew in three of four
// rounds. On a busy machine the median alone is sometimes wrong by more than the limit.
func (d *comparison) isRegression() bool {
	sorted := slices.Sorted(slices.Values(d.ratios))
	return hardware.Median(d.ratios) > cmp.Or(d.maxRatio, maxCPURatio) && sorted[len(sorted)/4] > 1
}

// reportRegressions writes the table, and fails when a cost has grown too much.
func reportRegressions(w io.Writer, base string, list []*comparison) error {
	fmt.Fprintf(w,
		"\nThis working copy beside %s, medians:\n\n| path | before | now | unit | now ÷ before (least–most) |\n|---|---|---|---|---|\n", base)
	var regressions []error
	for _, d := range list {
		ratio := hardware.Median(d.ratios)
		fmt.Fprintf(w, "| %s | %.4g | %.4g | %s | %.2f (%.2f–%.2f) |\n", d.name,
			hardware.Median(d.cost[0]), hardware.Median(d.cost[1]), cmp.Or(d.unit, unitCPU), ratio,
			slices.Min(d.ratios), slices.Max(d.ratios))
		if d.isRegression() {
			regressions = append(regressions, fmt.Errorf("%s costs %.0f %% more than in %s", d.name,
				100*(ratio-1), base))
		}
	}
	return errors.Join(regressions...)
}
