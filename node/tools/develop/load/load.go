// Package load sends load to a server and measures the latency of its responses: closed loop, with
// requests pipelined, and open loop. It does not know the content of the requests, so that servers
// with different protocols are measured in the same way.
package load

import (
	"slices"
	"sync"
	"time"
)

// Caller is one connection. Responses come in the order of the requests.
type Caller interface {
	// Send queues the next request. Flush sends the queued ones.
	Send() error
	Flush() error
	// Receive waits for the next response. refused means that the server works but wants less load.
	// All other failures are errors.
	Receive() (refused bool, err error)
	Close() error
}

// Sample has the measurements of one run.
type Sample struct {
	Times   []time.Duration // of responses, from the moment when the request was due
	Refused int
	Took    time.Duration
}

// PerSecond returns the rate of responses that were not refusals.
func (s *Sample) PerSecond() float64 { return float64(len(s.Times)) / s.Took.Seconds() }

// Percentile returns the time within which this percentage of the responses came, in microseconds.
func (s *Sample) Percentile(p float64) float64 { return Percentile(s.Times, p) }

// Percentile sorts times and returns one of them in microseconds, 0 if there are none.
func Percentile(times []time.Duration, p float64) float64 {
	if len(times) == 0 {
		return 0
	}
	slices.Sort(times)
	return float64(times[min(int(float64(len(times))*p/100), len(times)-1)].Nanoseconds()) / 1000
}

// ClosedLoop keeps depth requests in flight on every connection until the time is up, and then
// waits for the last responses. It measures how fast a server can be. It does not show what clients
// notice when a server stops for a while.
func ClosedLoop(callers []Caller, depth int, duration time.Duration) (Sample, error) {
	deadline := time.Now().Add(duration)
	return runCallers(callers, func(_ int, c Caller, s *Sample) error {
		for time.Now().Before(deadline) {
			sent := time.Now()
			for range depth {
				if err := c.Send(); err != nil {
					return err
				}
			}
			if err := c.Flush(); err != nil {
				return err
			}
			for range depth {
				if err := s.recordResponse(c, sent); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// OpenLoop sends rate requests a second, evenly, whatever the responses are. A request may have to
// wait because the one before it on its connection is still unanswered. Its time counts from the
// moment when it was due, which corrects coordinated omission. If the rate is too high for the
// server, times grow with the run.
func OpenLoop(callers []Caller, rate float64, duration time.Duration) (Sample, error) {
	started := time.Now()
	interval := time.Duration(float64(time.Second) / rate)
	return runCallers(callers, func(i int, c Caller, s *Sample) error {
		stride := time.Duration(len(callers)) * interval
		for due := time.Duration(i) * interval; due < duration; due += stride {
			at := started.Add(due)
			time.Sleep(time.Until(at))
			if err := c.Send(); err != nil {
				return err
			}
			if err := c.Flush(); err != nil {
				return err
			}
			if err := s.recordResponse(c, at); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *Sample) recordResponse(c Caller, since time.Time) error {
	refused, err := c.Receive()
	switch {
	case err != nil:
		return err
	case refused:
		s.Refused++
	default:
		s.Times = append(s.Times, time.Since(since))
	}
	return nil
}

// runCallers runs all connections at once and adds up their samples.
func runCallers(callers []Caller, run func(int, Caller, *Sample) error) (Sample, error) {
	started := time.Now()
	parts, errs := make([]Sample, len(callers)), make([]error, len(callers))
	var all sync.WaitGroup
	for i, c := range callers {
		all.Go(func() { errs[i] = run(i, c, &parts[i]) })
	}
	all.Wait()
	sum := Sample{Took: time.Since(started)}
	for _, p := range parts {
		sum.Times = append(sum.Times, p.Times...)
		sum.Refused += p.Refused
	}
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return sum, errs[i] // most often the others are the same
	}
	return sum, nil
}
