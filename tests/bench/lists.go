package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"concordat/node/tools/develop/load"
	"concordat/tests/bench/benchapp"
	"concordat/tests/bench/hardware"
	"concordat/tests/bench/page"
)

// printLists times the lists of the built-in ledger at a node that joins after many entries.
// It fails if a list is incomplete, or is Loading without saying how far the index is.
func (r sectionRun) printLists(w io.Writer) (err error) {
	s, err := startService(serviceOptions{
		nodes: 1, program: benchapp.Builtins, builtin: "ledger",
		adjust: func(config map[string]any) { delete(config, "snapshots") }, // the defaults
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.stop()) }()
	entries, err := s.appendEntries(r.size(500_000, 1))
	if err != nil {
		return err
	}
	started := time.Now()
	joined, err := s.joinWithBuiltins()
	if err != nil {
		return err
	}
	joinTime := time.Since(started)
	page.Head(w, "list", "complete after, s", "the node's CPU, s", "responses", "of them `Loading`",
		"the slowest, s")
	for _, list := range []struct {
		name, query string
		entries     int
	}{
		{"the oldest entry, up to a transaction near it", "?collectionId=oldest&toTransactionId=2.100", 1},
		{"the newest entry, which needs the whole index", "?collectionId=newest", 1},
		{"all entries, once the index is complete", "", entries},
	} {
		started, before := time.Now(), hardware.CPU(joined.pid)
		got, err := joined.followList("/app/transactions" + list.query)
		if err != nil {
			return err
		}
		if got.entries != list.entries {
			return fmt.Errorf("%s: the list has %d, want %d", list.name, got.entries, list.entries)
		}
		page.Row(w, list.name, time.Since(started).Seconds(),
			(hardware.CPU(joined.pid) - before).Seconds(), got.responses, got.loading,
			got.slowest.Seconds())
	}
	fmt.Fprintf(w, "\nThe ledger had %s entries. The node joined in %.1f s, and had at most %d MiB resident.\n",
		page.Count(entries), joinTime.Seconds(), hardware.PeakMemory(joined.pid)>>20)
	return nil
}

// appendEntries writes at least so many entries, and returns their number. Before and after them
// comes one entry in a collection of its own.
func (s *benchService) appendEntries(least int) (written int, err error) {
	appendTo := func(collection string) error {
		_, err := s.nodes[0].requestOnce(withWaitHeader(postRequest(
			"/app/transactions?collectionId="+collection, `{"contents":""}`, "application/json")))
		return err
	}
	if err := appendTo("oldest"); err != nil {
		return 0, err
	}
	request := entryRequest()
	pool, err := s.connectCallers(benchRow{
		shapes: manyConns, request: func(int, int) []byte { return request },
	})
	if err != nil {
		return 0, err
	}
	defer pool.closeAll()
	for written < least {
		sample, err := load.ClosedLoop(pool.callers, 8, 50*time.Millisecond)
		if err := checkAccepted(sample, err); err != nil {
			return 0, err
		}
		written += len(sample.Times)
	}
	return written, appendTo("newest")
}

// joinWithBuiltins adds a node, and waits until it is part of the network.
func (s *benchService) joinWithBuiltins() (*serverProcess, error) {
	defer selectProgram(benchapp.Builtins)()
	ctx, cancel := context.WithTimeout(context.Background(), joinTimeout)
	defer cancel()
	n, err := s.Join(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.WaitPartOfNetwork(ctx, n); err != nil {
		return nil, err
	}
	return s.describeNode(n)
}

// followedList counts what a client got for one list.
type followedList struct {
	entries, responses, loading int
	slowest                     time.Duration
}

// followList follows nextLink without a pause, as Azure's clients do.
func (c *serverProcess) followList(link string) (got followedList, err error) {
	conn, err := c.dial()
	if err != nil {
		return got, err
	}
	defer conn.Close()
	for link != "" {
		sent := time.Now()
		a, err := conn.roundTrip(getRequest(link))
		if err != nil {
			return got, err
		}
		got.slowest = max(got.slowest, time.Since(sent))
		var list struct {
			State, NextLink string
			Entries         []struct{}
			Progress        struct{ Committed uint64 }
		}
		if err := json.Unmarshal(a.Body, &list); err != nil {
			return got, err
		}
		if list.State == "Loading" {
			if got.loading++; list.Progress.Committed == 0 {
				return got, fmt.Errorf("a list does not say how far the index is: %s", a.Body)
			}
		}
		got.entries, got.responses = got.entries+len(list.Entries), got.responses+1
		link = list.NextLink
	}
	return got, nil
}
