package main

import (
	"errors"
	"fmt"
	"io"
	"time"
	"uuid"

	"concordat/tests/bench/page"
	"concordat/tests/bench/peers"
)

// retainedKeys is the number of idempotency keys after which each new one replaces an old one.
const retainedKeys = 100_000

// printCommit compares committed writes of three nodes with etcd's, and with the writes that the
// client libraries send.
func (r sectionRun) printCommit(w io.Writer) error {
	const besideEtcd = "committed writes ÷ etcd's puts, a second"
	page.Head(w, "three nodes, 64 connections", "ratio")
	if r.selects(besideEtcd) {
		if err := buildPeers("etcd"); err != nil {
			return err
		}
		report, err := r.runPeers(committedWriters(), groupSize)
		if err != nil {
			return err
		}
		page.Row(w, besideEtcd, report.RateRatio(
			[3]string{concordatName, opCommitted, "64"}, [3]string{peers.Etcd().Name, "put", "64"}))
	}
	g := newCostRatio("write with key and receipt ÷ committed write, CPU")
	if !r.selects(g.name) {
		return nil
	}
	err := r.compareKeyed(g)
	page.Row(w, g.name, page.Spread(g.ratios))
	return errors.Join(err, g.err)
}

// compareKeyed gives each kind of write its own service, so that neither pays for work that the
// other left.
func (r sectionRun) compareKeyed(g *costRatio) error {
	var pair servicePair
	for i := range pair {
		s, err := startService(serviceOptions{nodes: groupSize})
		if err != nil {
			return err
		}
		defer s.stop()
		pair[i] = s
	}
	if err := pair[1].writeKeyed(r.size(retainedKeys, 1)); err != nil {
		return err
	}
	r.length /= 2 // each has two turns in a round
	plain, done, err := r.measureLoad(pair[0], committedWriteRow(committedWrite).request)
	if err != nil {
		return err
	}
	defer done()
	return r.compareLoad(g, plain, pair[1], keyedRequest)
}

// keyedRequest has a new key.
func keyedRequest(conn, i int) []byte {
	return fmt.Appendf(nil, "POST /app/bench-keyed/%d HTTP/1.1\r\nhost: bench\r\n"+
		"x-concordat-wait: committed+receipt;idempotent\r\n"+
		"idempotency-key: %s\r\ncontent-length: %d\r\n\r\n%s",
		peers.Key(conn, i), uuid.NewV7(), valueSize, benchValue)
}

// writeKeyed sends at least so many writes with a key.
func (s *benchService) writeKeyed(least int) error {
	writers, err := s.connectCallers(benchRow{shapes: manyConns, request: keyedRequest})
	if err != nil {
		return err
	}
	defer writers.closeAll()
	for written := 0; written < least; {
		sample, err := writers.runClosedLoop(time.Second)
		if err := checkAccepted(sample, err); err != nil {
			return err
		}
		written += len(sample.Times)
	}
	return nil
}
