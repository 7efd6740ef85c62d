package main

import (
	"slices"
	"time"

	"concordat/ledger/answer"
	"concordat/node/tools/develop/load"
)

// measureProofs compares provable writes with committed writes that bring a receipt. Both have the
// same handler, on one node. Only a provable endpoint accepts the request for a proof.
func (r sectionRun) measureProofs() (list []*costRatio, err error) {
	var s *benchService
	for _, app := range []struct{ language, path string }{
		{"JavaScript", "/app/js/write"}, {"Go", "/app/bench"},
	} {
		g := newCostRatio("provable write ÷ write with a receipt: " + app.language)
		if !r.selects(g.name) {
			continue
		}
		if s == nil {
			s, err = startService(serviceOptions{nodes: 1, app: writeProvableApp})
			if err != nil {
				return nil, err
			}
			defer s.stop()
		}
		g.err = r.compareProvable(g, s, app.path)
		list = append(list, g)
	}
	return list, nil
}

func (r sectionRun) compareProvable(g *costRatio, s *benchService, path string) error {
	return r.compareRequests(g, s,
		writeRequests(path+"/", valueSize, "x-concordat-wait: committed+receipt\r\n"),
		writeRequests(path+"-provable/", valueSize, "x-concordat-wait: "+answer.Wait+"\r\n"))
}

// compareRequests measures the CPU for one kind of request, divided by that for a base.
func (r sectionRun) compareRequests(g *costRatio, s *benchService,
	base, other func(conn, i int) []byte) error {
	var callers [2][]load.Caller
	for i, request := range []func(conn, i int) []byte{base, other} {
		writers, err := s.connectCallers(benchRow{shapes: r.shapes, request: request})
		if err != nil {
			return err
		}
		defer writers.closeAll()
		callers[i] = writers.callers
		err = checkAccepted(sendLoad(r.length, callers[i]...)) // fills caches and pools
		if err != nil {
			return err
		}
	}
	for range r.rounds {
		cost, err := r.measureInterleaved(s, callers)
		if err != nil {
			return err
		}
		g.recordRound(cost)
	}
	return nil
}

// measureInterleaved returns the CPU for a request of each of two loads on one service. They may
// differ by less than a snapshot or a compaction adds to a turn, so they take many short turns.
// It divides totals: a turn that the disk stalls has few requests, and would dominate a mean.
func (r sectionRun) measureInterleaved(s *benchService,
	callers [2][]load.Caller) (cost [2]float64, err error) {
	var used [2]time.Duration
	var requests [2]int
	for _, i := range slices.Repeat(roundOrder, r.size(20, 1)) {
		before := s.totalCPU()
		sample, err := sendLoad(r.length/2, callers[i]...)
		if err := checkAccepted(sample, err); err != nil {
			return cost, err
		}
		used[i] += s.totalCPU() - before
		requests[i] += len(sample.Times)
	}
	for i := range cost {
		cost[i] = microsecondsEach(used[i], requests[i])
	}
	return cost, nil
}

func writeProvableApp(dir string, _ int) error {
	const module = "write.js"
	provable := scriptEndpoint(module, "write", "readwrite")
	provable["provable"] = true
	return writeApp(dir, appEndpoints{
		"/js/write/{key}":          {"post": scriptEndpoint(module, "write", "readwrite")},
		"/js/write-provable/{key}": {"post": provable},
	}, map[string]string{module: `export function write({ params, body }) {
		ccf.kv["bench.records"].set(ccf.strToBuf(params.key), body.arrayBuffer());
		return { body: true };
	}`})
}
