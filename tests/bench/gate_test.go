package main

import (
	"io"
	"strings"
	"testing"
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

func TestGrowthReportsScalingLimits(t *testing.T) {
	r := &growthRun{name: "keys", stages: []growthStage{
		{Transactions: 10_000, Keys: 10_000, Write: 1},
		{Transactions: 1_000_000, Keys: 1_000_000, Write: 1.4, Read: 1.2, KeyHeap: 30, Snapshot: 100_000},
	}}
	var out strings.Builder
	r.printTable(&out)
	for _, want := range []string{
		"| growing in keys | law | 10000 | 1000000 | kept |",
		"| write, CPU ÷ with 10,000 keys | ≤ 1.3 | 1 | 1.4 | **no** |",
		"| read of any key, CPU ÷ with 10,000 keys | ≤ 1.3 | 0 | 1.2 | yes |",
		"| heap a key, bytes | ≤ 120 | 0 | 30 | yes |",
		"| snapshot, keys a second | ≥ 166,000 | 0 | 1e+05 | **no** |",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no line %q in\n%s", want, out.String())
		}
	}
	r.stages = r.stages[:1]
	out.Reset()
	if r.printTable(&out); !strings.Contains(out.String(),
		"| snapshot, keys a second | ≥ 166,000 | 0 |  |") {
		t.Errorf("a small state is judged by the laws of large ones:\n%s", out.String())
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
