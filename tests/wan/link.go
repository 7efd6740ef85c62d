package wan

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Link joins a site to the others. Its zero value has no limits.
type Link struct {
	// Mbit is the rate of each direction, in Mbit/s of IP packets. 0 is unlimited.
	Mbit float64
	// RoundTrip is the time there and back between two sites with this link. If their links differ,
	// it is the mean of both.
	RoundTrip time.Duration
	// Queue is the longest wait for the link; further packets are dropped. 0 means 100 ms.
	Queue time.Duration
	// Loss is the share of packets that are lost in each direction, and 1 cuts the site off.
	// Between two sites the greater share holds.
	Loss float64
	// MTU is the size of the largest IP packet that passes, in each direction. Larger ones are
	// lost without notice. 0 is any size.
	MTU int
}

// isTooLarge reports whether the link loses each packet of this size.
func (l Link) isTooLarge(size int) bool { return l.MTU > 0 && size > l.MTU }

// needsSinglePackets reports whether the link loses some packets and not others.
func (l Link) needsSinglePackets() bool { return l.Loss > 0 && l.Loss < 1 || l.MTU > 0 }

const defaultQueue = 100 * time.Millisecond

// ParseLink parses a rate, a round trip and, if there is any, a loss: 100mbit,80ms or
// 10mbit,300ms,1%.
func ParseLink(text string) (Link, error) {
	parts := strings.Split(text, ",")
	if len(parts) == 2 {
		parts = append(parts, "0%")
	}
	if len(parts) == 3 {
		mbit, percent := parseNumber(parts[0], "mbit"), parseNumber(parts[2], "%")
		roundTrip, err := time.ParseDuration(parts[1])
		if err == nil && roundTrip >= 0 && mbit > 0 && percent >= 0 && percent < 100 {
			return Link{Mbit: mbit, RoundTrip: roundTrip, Loss: percent / 100}, nil
		}
	}
	return Link{}, fmt.Errorf("%q is no link: write it like 100mbit,80ms or 10mbit,300ms,1%%", text)
}

// parseNumber returns the number before a unit, or -1.
func parseNumber(text, unit string) float64 {
	digits, hasUnit := strings.CutSuffix(text, unit)
	number, err := strconv.ParseFloat(digits, 64)
	if err != nil || !hasUnit {
		return -1
	}
	return number
}

// wire is one direction of a link.
type wire struct {
	busyUntil time.Time
}

// occupy queues so many bytes, and returns when they have passed. It reports false if the queue is
// full.
func (w *wire) occupy(l Link, now time.Time, size int) (passed time.Time, ok bool) {
	if l.Mbit == 0 {
		return now, true
	}
	queue := l.Queue
	if queue == 0 {
		queue = defaultQueue
	}
	if w.busyUntil.Sub(now) > queue {
		return now, false
	}
	duration := time.Duration(float64(8*size) / l.Mbit * float64(time.Microsecond))
	w.busyUntil = later(w.busyUntil, now).Add(duration)
	return w.busyUntil, true
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// linkState is a link with what it holds and has carried.
type linkState struct {
	Link
	up, down wire
	sent     int64
}

// sendTo returns when a packet arrives at another site, or false if it never does. chance is a
// random number from 0 up to 1. The packet passes both links at once, so the slower one decides.
func (from *linkState) sendTo(to *linkState, now time.Time, size int,
	chance float64) (arrival time.Time, ok bool) {
	left, ok := from.up.occupy(from.Link, now, size)
	if !ok {
		return now, false
	}
	from.sent += int64(size)
	if chance < max(from.Loss, to.Loss) || from.isTooLarge(size) || to.isTooLarge(size) {
		return now, false
	}
	entered, ok := to.down.occupy(to.Link, now, size)
	return later(left, entered).Add((from.RoundTrip + to.RoundTrip) / 4), ok
}
