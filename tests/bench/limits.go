package main

import (
	"cmp"
	"slices"
	"strings"

	"concordat/tests/bench/page"
)

// limits guard the figures of RESULTS.md against regressions, by section. They are no goals: each
// is what was measured, with room for the noise between runs. That is at least a tenth for CPU, and
// more where the rounds of a row differ more. Only ratios, sizes and times that a link decides have
// a limit, since other times depend on the machine. A test checks the page against them.
var limits = map[string][]page.Limit{
	"story": {
		{Row: storyLoopbackRow, Column: "ratio", Least: 0.28},
		{Row: storySitesRow, Column: "ratio", Least: 0.78},
		{Row: storyCostRow, Column: "bytes of ledger", Most: 4900},
		{Row: storyCostRow, Column: "follower ÷ backup node", Most: 0.45},
	},
	"commit": {
		{Row: "committed writes ÷ etcd's puts", Column: "ratio", Least: 1.3},
		{Row: "write with key and receipt", Column: "ratio", Most: 2.3},
	},
	"apps": {
		{Row: "page of 20 ÷ one row: JavaScript", Column: "ratio", Most: 3.6},
		{Row: "page of 20 ÷ one row: Go", Column: "ratio", Most: 5.2},
		{Row: "hot key", Column: "ratio", Most: 1.7},
		{Row: "provable write", Column: "ratio", Most: 1.4},
		{Row: "org_cert", Column: "ratio", Most: 1.12},
	},
	"builtins": {
		{Row: "entry", Column: "ratio", Most: 1.5},
		{Row: "page of 1,000 entries", Column: "ratio", Most: 0.08},
		{Row: "registration", Column: "ratio", Most: 1.8},
	},
	"erasure": {
		{Row: "sealed ÷ plain write", Column: "ratio", Most: 1.35},
		{Row: "sealed ÷ plain read: JavaScript", Column: "ratio", Most: 1.25},
		{Row: "sealed ÷ plain read: Go", Column: "ratio", Most: 1.47},
		{Row: "p99 beside erasures", Column: "ratio", Most: maxTimeRatio},
	},
	"proxy": {
		{Row: proxyVerifyRow, Column: "ratio", Least: 0.85},
		{Row: proxyMemoryRow, Column: "ratio", Most: 1.2},
	},
	"keyring": {{Column: "peak memory, MiB", Most: 1536}},
	"confidential": {
		{Row: "confidential ÷ plain invoice", Column: "ratio", Most: 1.4},
	},
	"paths": {
		{Row: "read of any of a million keys", Column: "ratio", Most: 1.8},
	},
	"recovery": {
		{Row: "primary killed", Column: "measured", Most: 2},
	},
	"followers": {
		{Row: "its peak memory", Column: "measured", Most: 120},
		{Row: "the same, % of the CPU", Column: "measured", Most: 13},
	},
	"models": {
		// One row takes about 10 µs, and its ratio differs by half between runs of the same code.
		{Row: "random forest, 1 row", Column: "ratio", Most: 1.1},
		{Row: "gradient boosting, 1 row", Column: "ratio", Most: 1.1},
		{Row: "random forest, 1,000 rows", Column: "ratio", Most: 0.7},
		{Row: "gradient boosting, 1,000 rows", Column: "ratio", Most: 0.7},
		{Row: "logistic regression", Column: "ratio", Most: 0.6},
		{Row: "all-MiniLM-L6-v2, 128", Column: "ratio", Most: 1.4},
		{Row: "all-MiniLM-L6-v2 in int8", Column: "ratio", Most: 1.9},
		{Row: "ResNet-18", Column: "ratio", Most: 1.5},
	},
	"sites": {
		{Row: "bytes on all links", Column: "ratio", Most: 2.6},
		{Row: "large writes", Column: "ratio", Most: 1.55},
		{Row: "light client at the primary", Column: "Concordat", Most: 1.1},
		{Row: "light client at a backup node", Column: "Concordat", Most: 2.15},
		{Row: "small writes on 512", Column: "Concordat", Least: 0.5},
		{Row: "small writes on 512", Column: "ratio", Least: 0.85},
		{Row: "flood of", Column: "another's write, s", Most: 5},
		{Row: "flood of", Column: "a vote, s", Most: 5},
		{Row: "one backup node's own link", Column: "ratio", Least: 0.85},
	},
	"sick": {
		{Column: "Concordat", Most: 15}, // three election timeouts, in every row
	},
	"growth": {
		{Row: "write, CPU", Column: "10,000,000", Most: 1.5},
	},
}

// These processors have AVX-512, which onnxruntime can use, and this engine cannot. The names are
// those that machine.Describe returns.
const (
	xeon2GHz   = "Intel(R) Xeon(R) Processor @ 2.00GHz"
	xeonAMX    = "Intel(R) Xeon(R) Processor"
	epycAVX512 = "AMD EPYC with AVX-512"
)

// mostByProcessor has the upper limits that differ on a processor, by row. Each is a tenth above
// the greatest figure that was measured there.
var mostByProcessor = map[string]map[string]float64{
	xeon2GHz:   {"all-MiniLM-L6-v2, 128": 1.9, "ResNet-18": 2.45},
	xeonAMX:    {"random forest, 1 row": 1.3, "all-MiniLM-L6-v2 in int8": 3.15, "ResNet-18": 1.85},
	epycAVX512: {"all-MiniLM-L6-v2, 128": 1.76, "all-MiniLM-L6-v2 in int8": 2.52, "ResNet-18": 2.48},
}

// limitsOf returns the limits of a section, for the processor that is named below its tables.
func limitsOf(section, tables string) []page.Limit {
	list := slices.Clone(limits[section])
	for processor, most := range mostByProcessor {
		if !strings.Contains(tables, "("+processor+")") {
			continue
		}
		for i, l := range list {
			list[i].Most = cmp.Or(most[l.Row], l.Most)
		}
	}
	return list
}
