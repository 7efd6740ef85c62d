package core

import (
	"slices"
	"time"
)

// This file fits the closing of segments to the distance between the nodes (DESIGN.md, When a
// segment closes).

const (
	// segmentInterval is the least time between two segments of a group whose quorum is far away.
	// A write waits half of it on average, and the primary signs at most 166 times a second.
	segmentInterval = 6 * time.Millisecond
	// maxExtraInFlight bounds the segments that a long round trip adds to Config.InFlight.
	maxExtraInFlight = 64
)

// ObserveRoundTrip records how long a message to a peer and its response take on an idle link.
func (c *Core) ObserveRoundTrip(peer uint64, d time.Duration) { c.roundTrips[peer] = d }

// tickRoundTrips finds the time in which the nearest quorum answers.
func (c *Core) tickRoundTrips() {
	var times []time.Duration
	for peer, d := range c.roundTrips {
		if !c.group.Has(peer) {
			delete(c.roundTrips, peer)
		} else if c.leadTerm != 0 && c.isAlive(peer) {
			times = append(times, d)
		}
	}
	slices.Sort(times)
	c.quorumRoundTrip = 0
	if needed := len(c.group.Voters) / 2; needed > 0 && len(times) >= needed {
		c.quorumRoundTrip = times[needed-1]
	}
}

// isQuorumFar reports whether a commit takes so long that a segment cannot wait for the clients of
// the one before.
func (c *Core) isQuorumFar() bool { return c.quorumRoundTrip > maxBatchDelay }

// inFlightLimit returns the number of uncommitted segments at which adaptive closing pauses.
func (c *Core) inFlightLimit() int {
	if !c.isQuorumFar() {
		return c.cfg.InFlight
	}
	return c.cfg.InFlight + min(int(c.quorumRoundTrip/segmentInterval), maxExtraInFlight)
}
