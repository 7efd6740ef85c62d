package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"concordat/node/tools/load"
	"concordat/tests/bench/app"
	"concordat/tests/bench/machine"
)

// runListsBench times the lists of the built-in ledger at a node that joins after so many entries.
// It fails if a list is incomplete, or is Loading without saying how far the index is.
func runListsBench(w io.Writer, entries int) (err error) {
	s, err := startService(serviceOptions{
		nodes: 1, program: app.Builtins, builtin: "ledger",
		adjust: func(config map[string]any) { delete(config, "snapshots") }, // the defaults
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.stop()) }()
	if entries, err = s.appendEntries(entries); err != nil {
		return err
	}
	started := time.Now()
	joined, err := s.joinWithBuiltins()
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "%s.\n%d entries. The node joined in %.1f s, with %.1f s of CPU.\n",
		machine.Describe(), entries, time.Since(started).Seconds(),
		machine.CPU(joined.pid).Seconds())
	for _, list := range []struct {
		name, query string
		entries     int
	}{
		{"the oldest entry", "?collectionId=oldest&toTransactionId=2.100", 1},
		{"the newest entry", "?collectionId=newest", 1},
		{"all entries", "", entries},
	} {
		started, before := time.Now(), machine.CPU(joined.pid)
		got, err := joined.followList("/app/transactions" + list.query)
		if err != nil {
			return err
		}
		if got.entries != list.entries {
			return fmt.Errorf("%s: the list has %d, want %d", list.name, got.entries, list.entries)
		}
		fmt.Fprintf(w, "%s: %.2f s, %.2f s of CPU; %d responses, %d Loading, the slowest %.2f s\n",
			list.name, time.Since(started).Seconds(), (machine.CPU(joined.pid) - before).Seconds(),
			got.responses, got.loading, got.slowest.Seconds())
	}
	fmt.Fprintf(w, "Its peak memory: %d MiB.\n", machine.PeakMemory(joined.pid)>>20)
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
	defer selectProgram(app.Builtins)()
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
		var page struct {
			State, NextLink string
			Entries         []struct{}
			Progress        struct{ Committed uint64 }
		}
		if err := json.Unmarshal(a.Body, &page); err != nil {
			return got, err
		}
		if page.State == "Loading" {
			if got.loading++; page.Progress.Committed == 0 {
				return got, fmt.Errorf("a list does not say how far the index is: %s", a.Body)
			}
		}
		got.entries, got.responses = got.entries+len(page.Entries), got.responses+1
		link = page.NextLink
	}
	return got, nil
}
