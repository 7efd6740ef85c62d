package main

import (
	"concordat/tests/bench/page"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"
)

// historyParts is the number of short ranges in the history. baseVersion always reads those, so
// that both rows have the same divisor.
const historyParts = 10

// measureHistory compares the CPU for each transaction of a range with that of baseVersion.
func (r sectionRun) measureHistory() (list []*costRatio, err error) {
	part := r.transactions / historyParts
	whole := fmt.Sprintf("history: one range of %s ÷ %s in ranges of %s",
		page.Count(r.transactions), baseVersion, page.Count(part))
	parts := fmt.Sprintf("history: ranges of %s ÷ %s", page.Count(part), baseVersion)
	if !r.selects(whole, parts) {
		return nil, nil
	}
	base, err := r.buildBase()
	if err != nil {
		return nil, err
	}
	pair, err := scenario{
		options: serviceOptions{nodes: 1, app: writeTablesApp},
		prepare: func(s *benchService) error {
			return errors.Join(s.nodes[0].writeParallel(0, r.transactions, keySpace),
				s.nodes[0].waitCommitted(), s.waitIdle())
		},
	}.startPair([2]string{base})
	if err != nil {
		return nil, err
	}
	defer pair.stop()
	var sizes []int
	for _, row := range []struct {
		name string
		size int
	}{{parts, part}, {whole, r.transactions}} {
		if r.selects(row.name) {
			list, sizes = append(list, newCostRatio(row.name)), append(sizes, row.size)
		}
	}
	return list, r.compareHistory(list, sizes, pair)
}

// compareHistory measures ranges of each size. The turn of baseVersion in a round counts for
// all of them. It is the first in every other round, and else the last.
func (r sectionRun) compareHistory(list []*costRatio, sizes []int, pair servicePair) error {
	for round := range r.rounds {
		var before float64
		now := make([]float64, len(list))
		for _, turn := range roundOrder[round%2*2:][:2] {
			if turn == 0 {
				var err error
				before, err = pair[0].measureRanges(r.transactions, r.transactions/historyParts)
				if err != nil {
					return fmt.Errorf("history in %s: %w", baseVersion, err)
				}
				continue
			}
			for i, g := range list {
				if g.err == nil {
					now[i], g.err = pair[1].measureRanges(r.transactions, sizes[i])
				}
			}
		}
		for i, g := range list {
			if g.err == nil {
				g.recordRound([2]float64{before, now[i]})
			}
		}
	}
	return nil
}

// measureRanges reads the last transactions in ranges of a size, and returns the CPU for each.
func (s *benchService) measureRanges(transactions, size int) (float64, error) {
	_, last, err := s.nodes[0].fetchViewHistory()
	if err != nil {
		return 0, err
	}
	c, err := s.nodes[0].dial()
	if err != nil {
		return 0, err
	}
	defer c.Close()
	before, values := s.totalCPU(), 0
	for first := last - transactions + 1; first <= last; first += size {
		n, err := c.readHistory(first, size)
		if err != nil {
			return 0, err
		}
		values += n
	}
	if values < transactions/2 { // some are signatures and evidence of snapshots
		return 0, fmt.Errorf("%d transactions have only %d values", transactions, values)
	}
	return microsecondsEach(s.totalCPU()-before, transactions), nil
}

// readHistory returns the number of values that a range of transactions wrote.
func (c *clientConn) readHistory(first, size int) (values int, err error) {
	const pollInterval = 20 * time.Millisecond // the polls cost less than 1 % of a core
	request := getRequest(fmt.Sprintf("/app/js/history/%d/%d", first, first+size-1))
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		a, err := c.roundTrip(request)
		if err != nil {
			return 0, err
		}
		if a.Status == http.StatusAccepted {
			time.Sleep(pollInterval)
			continue
		}
		var read struct{ States, Bytes int }
		if err := json.Unmarshal(a.Body, &read); err != nil || read.States != size {
			return 0, fmt.Errorf("a range of %d transactions was answered %.100q", size, a.Body)
		}
		return read.Bytes / valueSize, nil
	}
	return 0, fmt.Errorf("a range of %d transactions was not ready after a minute", size)
}
