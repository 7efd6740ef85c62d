//go:build integration

package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestGateReportsRegressions(t *testing.T) {
	for _, tt := range []struct {
		name   string
		ratios []float64
		fails  bool
	}{
		{"equal", []float64{0.97, 1.01, 1.02, 0.99, 1.03}, false},
		{"within the limit", []float64{1.08, 1.09, 1.09, 1.07, 1.2}, false},
		{"dearer", []float64{1.15, 1.22, 1.09, 1.3, 1.21}, true},
		{"noise", []float64{0.7, 1.5, 0.8, 1.2, 1.3}, false},
	} {
		d := &comparison{benchRow: benchRow{name: tt.name}, ratios: tt.ratios, cost: [2][]float64{
			{1}, {1},
		}}
		err := reportRegressions(io.Discard, "base", []*comparison{d})
		if (err != nil) != tt.fails || err != nil &&
			!strings.Contains(err.Error(), "% more than in base") {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}

// The requests are spread over the whole state, and reach every key.
func TestScatteredRequestsCoverAllKeys(t *testing.T) {
	const keys = 10_000
	sample := map[int]bool{}
	request := scatteredRequests(keys, func(key int) []byte {
		sample[key] = true
		return nil
	})
	for i := range keys {
		request(3, i)
	}
	if len(sample) != keys {
		t.Errorf("%d of %d keys were asked for", len(sample), keys)
	}
}

func TestEachFormOfTheEngineHasItsLimit(t *testing.T) {
	for _, c := range []struct {
		ratio          float64
		masked, passes bool
	}{{1.15, false, true}, {1.16, false, false}, {1.3, true, true}, {1.31, true, false}} {
		row := newCostRatio("handlers")
		row.recordRound([2]float64{1, c.ratio})
		list := slices.Repeat([]*costRatio{row}, len(handlerNames)+1)
		fixture.Equal(t, reportHandlers(new(strings.Builder), list, c.masked) == nil, c.passes, c)
	}
}
