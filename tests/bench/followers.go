package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/tools/follow"
	"concordat/tests/bench/page"
)

const (
	// followerCount is the number of followers whose cost for a node is measured.
	followerCount = 10
	// shortRound is the length of a round with followers, and of one without.
	shortRound = time.Second
	// followerLabel marks their connections in the node's profile.
	followerLabel = "follower"
)

// pairedRounds is the result of alternating rounds with and without followers.
type pairedRounds struct {
	alone, extra []float64     // µs of the node's CPU for a write: without, and more with them
	used, took   time.Duration // CPU of the node, and time, in the rounds with followers
	writes       int           // in these rounds
}

// measureTenFollowers measures what followers cost a node, in two ways. The node's profile has the
// time of their connections, but not the garbage collection and the scheduling that they cause. The
// difference of rounds has all, but it is noisy.
func (f *followBench) measureTenFollowers() error {
	profile, remove, err := profileNodes()
	if err != nil {
		return err
	}
	defer remove()
	var p pairedRounds
	if err := f.withNode(func() error { return f.runPairedRounds(&p) }); err != nil {
		return err
	}
	samples := readProfile(profile, "-tagfocus=goroutine="+followerLabel)
	served := time.Duration(samples.number("accounting for #ms")) * time.Millisecond
	alone, _ := meanAndStdErr(p.alone)
	more, stdErr := meanAndStdErr(p.extra)
	page.Head(f.out, "ten followers", "measured")
	page.Row(f.out, "writes a second", float64(p.writes)/p.took.Seconds())
	page.Row(f.out, "the node's CPU for a write without them, µs", alone)
	page.Row(f.out, "more with them, mean ± two standard errors, µs",
		fmt.Sprintf("%.1f ± %.1f", more, 2*stdErr))
	page.Row(f.out, "their connections in the node's profile, µs a write",
		microsecondsEach(served, p.writes))
	page.Row(f.out, "the same, % of the CPU that the node uses", 100*served.Seconds()/p.used.Seconds())
	return samples.err
}

// runPairedRounds runs pairs of rounds. Which of the two comes first changes, because the node's
// cost drifts.
func (f *followBench) runPairedRounds(p *pairedRounds) error {
	conns := make([]*clientConn, followerCount)
	for i := range conns {
		c, err := f.nodes[0].dial()
		if err != nil {
			return err
		}
		defer c.Close()
		if _, err := c.roundTrip(getRequest("/app/bench-label/" + followerLabel)); err != nil {
			return err
		}
		conns[i] = c
	}
	for i := range max(f.rounds*int(f.length/shortRound), 2) {
		var cost [2]float64
		for _, withFollowers := range []int{i % 2, 1 - i%2} {
			stop := startPolling(conns[:withFollowers*followerCount])
			sample, used, err := f.writeRound(f.nodes[0].pid, f.rate, shortRound)
			if err := errors.Join(err, stop()); err != nil {
				return err
			}
			if cost[withFollowers] = cpuPerWrite(sample, used); withFollowers == 1 {
				p.used, p.took, p.writes = p.used+used, p.took+sample.Took, p.writes+
					len(sample.Times)
			}
		}
		p.alone, p.extra = append(p.alone, cost[0]), append(p.extra, cost[1]-cost[0])
	}
	return nil
}

// startPolling makes each connection simulate a follower, at its own offset, until stop is called.
func startPolling(conns []*clientConn) (stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	failed := make([]error, len(conns))
	for i, c := range conns {
		all.Go(func() {
			failed[i] = c.simulateFollower(ctx, follow.PollInterval*time.Duration(i)/followerCount)
		})
	}
	return func() error {
		cancel()
		all.Wait()
		return errors.Join(failed...)
	}
}

// simulateFollower sends the requests that a follower sends in a second. It verifies nothing,
// because ten real followers would take the cores from the node.
func (c *clientConn) simulateFollower(ctx context.Context, after time.Duration) error {
	a, err := c.roundTrip(getRequest("/node/commit"))
	if err != nil {
		return err
	}
	var commit struct {
		ID string `json:"transaction_id"`
	}
	if err := json.Unmarshal(a.Body, &commit); err != nil {
		return err
	}
	head, err := ledger.ParseTxID(commit.ID)
	time.Sleep(after)
	for last := false; err == nil && !last; {
		sentAt := time.Now()
		last = ctx.Err() != nil
		if a, err = c.roundTrip(getRequest(fmt.Sprint("/node/ledger_entries?since=", head.Seqno+1))); err == nil {
			var count uint64
			count, err = chunk.CountEntries(a.Body)
			head.Seqno += count
		}
		select {
		case <-ctx.Done():
		case <-time.After(follow.PollInterval - time.Since(sentAt)):
		}
	}
	if err == nil {
		_, err = c.roundTrip(getRequest("/node/network"))
	}
	if head.Seqno--; err == nil {
		_, err = c.roundTrip(getRequest("/node/receipt?transaction_id=" + head.String()))
	}
	return err
}

// meanAndStdErr returns the mean of at least two values, and its standard error.
func meanAndStdErr(list []float64) (m, stdErr float64) {
	n := float64(len(list))
	for _, x := range list {
		m += x / n
	}
	for _, x := range list {
		stdErr += (x - m) * (x - m)
	}
	return m, math.Sqrt(stdErr / (n - 1) / n)
}
