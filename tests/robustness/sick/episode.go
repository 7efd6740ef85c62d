package sick

import (
	"context"
	"sync"
	"time"
)

// Service has a server on each host, and numbers them as the hosts are. Many goroutines call it.
type Service interface {
	// Write sends a value of this size to a server, and succeeds once that is committed.
	Write(ctx context.Context, server, size int) error
	// Read sends a request that a server answers by itself, and logs.
	Read(ctx context.Context, server int) error
}

// The load of an episode. Small requests begin at their intervals whether earlier ones have ended
// or not, so one that hangs at the sick server does not hide that others commit.
const (
	smallInterval, smallSize = 100 * time.Millisecond, 256
	largeInterval, largeSize = time.Second, 900_000
	readInterval             = 25 * time.Millisecond
	requestTimeout           = 20 * time.Second
)

// Episode is a fault at one host, while clients write at all servers in turn.
type Episode struct {
	fault   Fault
	host    *Host
	stop    context.CancelFunc
	clients sync.WaitGroup

	mu      sync.Mutex // guards commits
	commits commits
}

// Begin gives the fault to the host with this index. Large writes go to the server that is the
// primary now, so that they fill a link in one direction only.
func (f Fault) Begin(s Service, hosts Hosts, index, primary int) (*Episode, error) {
	if err := f.set(hosts[index], true); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	e := &Episode{fault: f, host: hosts[index], stop: stop, commits: commits{last: time.Now()}}
	write := func(ctx context.Context, server, size int) {
		if began := time.Now(); s.Write(ctx, server, size) == nil {
			e.mu.Lock()
			defer e.mu.Unlock()
			e.commits.add(began, time.Now())
		}
	}
	e.repeat(ctx, smallInterval, func(ctx context.Context, turn int) {
		write(ctx, turn%len(hosts), smallSize)
	})
	if f.needsBytes {
		e.repeat(ctx, largeInterval, func(ctx context.Context, _ int) {
			write(ctx, primary, largeSize)
		})
	}
	if f.needsLogLines {
		e.repeat(ctx, readInterval, func(ctx context.Context, _ int) {
			_ = s.Read(ctx, index) // the server may hang at its log
		})
	}
	return e, nil
}

// repeat begins a request at each interval, until ctx ends.
func (e *Episode) repeat(ctx context.Context, interval time.Duration,
	request func(ctx context.Context, turn int)) {
	e.clients.Go(func() {
		for turn := 0; ctx.Err() == nil; turn++ {
			e.clients.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, requestTimeout)
				defer cancel()
				request(ctx, turn)
			})
			time.Sleep(interval)
		}
	})
}

// LongestPause returns the longest time so far in which no client learned of a commit, and whether
// that pause still lasts.
func (e *Episode) LongestPause() (pause time.Duration, lasts bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	open := time.Since(e.commits.last)
	return max(open, e.commits.longestPause), open > e.commits.longestPause
}

// CommittedSince reports whether a write that began after this time is committed.
func (e *Episode) CommittedSince(t time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.commits.newestBegan.After(t)
}

// End ends the load and the fault.
func (e *Episode) End() error {
	e.stop()
	e.clients.Wait()
	return e.fault.set(e.host, false)
}

// commits sums up the writes that were committed.
type commits struct {
	last         time.Time // of a commit, or else the beginning of the episode
	newestBegan  time.Time
	longestPause time.Duration
}

func (c *commits) add(began, ended time.Time) {
	c.longestPause, c.last = max(c.longestPause, ended.Sub(c.last)), ended
	if began.After(c.newestBegan) {
		c.newestBegan = began
	}
}
