package main

import (
	"time"

	"concordat/ledger/answer"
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
		r.compareProvable(g, s, app.path)
		list = append(list, g)
	}
	return list, nil
}

func (r sectionRun) compareProvable(g *costRatio, s *benchService, path string) {
	var measure [2]measureFunc
	for i, request := range []func(conn, i int) []byte{
		writeRequests(path+"/", valueSize, "x-concordat-wait: committed+receipt\r\n"),
		writeRequests(path+"-provable/", valueSize, "x-concordat-wait: "+answer.Wait+"\r\n"),
	} {
		writers, err := s.connectCallers(benchRow{shapes: r.shapes, request: request})
		if err != nil {
			g.err = err
			return
		}
		defer writers.closeAll()
		measure[i] = func(length time.Duration) (float64, error) {
			before := s.totalCPU()
			sample, err := sendLoad(length, writers.callers...)
			used := s.totalCPU() - before
			return microsecondsEach(used, len(sample.Times)), checkAccepted(sample, err)
		}
		_, g.err = measure[i](r.length) // fills caches and pools
		if g.err != nil {
			return
		}
	}
	r.takeTurns(g, measure, 8, 2*r.length)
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
