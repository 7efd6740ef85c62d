package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"concordat/tests/bench/page"
)

// printPaths measures what the tables beside other systems leave out.
func (r sectionRun) printPaths(w io.Writer) error {
	page.Head(w, "path", "measured", "unit")
	err := r.printScenarios(w, append(everydayScenarios(), scenario{
		"", serviceOptions{nodes: 1}, nil, []benchRow{
			{name: "ledger of a write", figure: measureLedgerPerWrite, unit: "bytes"},
			{name: "counting an answer for Prometheus", figure: measureMetricsOverhead, unit: "% of a write's CPU"},
		},
	})...)
	var list []*costRatio
	for _, cache := range []string{"256MB", "512MB"} {
		g := newCostRatio("read of any of a million keys ÷ of ten thousand, cache of " + cache)
		if r.selects(g.name) {
			r.compareStateSizes(g, cache)
			list = append(list, g)
		}
	}
	return errors.Join(err, printRatios(w, list))
}

func (r sectionRun) compareStateSizes(g *costRatio, cache string) {
	var measure [2]measureFunc
	for i, keys := range []int{keySpace, r.size(1_000_000, keySpace)} {
		s, err := scenario{
			options: serviceOptions{nodes: 1, adjust: withStateCache(cache)},
			prepare: prefillKeys(keys),
		}.startPrepared()
		if err != nil {
			g.err = err
			return
		}
		defer s.stop()
		f, done, err := s.prepareRow(benchRow{
			shapes: r.shapes, request: scatteredRequests(keys, readKeyRequest),
		})
		if err != nil {
			g.err = err
			return
		}
		defer done()
		measure[i] = f
	}
	r.takeTurns(g, measure, 8, r.length)
}

// printScenarios measures all rounds of a scenario on one service.
func (r sectionRun) printScenarios(w io.Writer, list ...scenario) error {
	for _, p := range list {
		rows := p.filterRows(r.only).rows
		if len(rows) == 0 {
			continue
		}
		s, err := p.startPrepared()
		if err != nil {
			return err
		}
		for _, row := range rows {
			err = errors.Join(err, r.printRow(w, s, row))
		}
		if err := errors.Join(err, s.stop()); err != nil {
			return err
		}
	}
	return nil
}

func (r sectionRun) printRow(w io.Writer, s *benchService, row benchRow) error {
	measure, done, err := s.prepareRow(row)
	if err != nil {
		return fmt.Errorf("%s: %w", row.name, err)
	}
	defer done()
	rounds := make([]float64, r.rounds)
	for i := range rounds {
		rounds[i], err = measure(r.length)
		if err != nil {
			return fmt.Errorf("%s: %w", row.name, err)
		}
	}
	page.Row(w, row.name, page.Spread(rounds), cmp.Or(row.unit, unitCPU))
	return nil
}
