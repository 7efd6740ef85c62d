//go:build integration

package robustness

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"concordat/node/tools/operate/nodeproc"
	"concordat/tests/fixture"
	"concordat/tests/fixture/watchdog"
	"concordat/tests/robustness/testcluster"
)

// The full load: small writes without a pause, and bursts of large ones. Those fill a slow link,
// and still half an hour of them fits on a disk.
const (
	smallWriters, smallValue, smallKeys = 192, 256, 1_000_000
	largeWriters, largeValue, largeKeys = 8, 900_000, 100
	burstInterval                       = 10 * time.Second
	spinnersPerCore                     = 2
)

// TestHealthyNodesHoldNoElection: nodes that are only busy are not taken for sick.
func TestHealthyNodesHoldNoElection(t *testing.T) {
	needBinary(t)
	c := startCluster(t, 3, func(o *testcluster.Options) {
		o.Bare, o.ChunkSize = true, "50MB"
		o.ElectionTimeout = testcluster.NodeElectionTimeout
		o.Adjust = testcluster.DefaultMessageTimeout
	})
	primary := fixture.Must(c.WaitHealthy(t.Context()))(t)
	before := fixture.Must(c.Network(t.Context(), primary))(t)
	l := startFullLoad(t, fixture.Must(c.Users())(t))
	defer l.stop()
	began := time.Now()
	for time.Since(began) < *steadyTime || l.small.Load() == 0 || l.large.Load() == 0 {
		time.Sleep(time.Second)
		watchdog.Progress()
		if now, err := c.Network(t.Context(), primary); err == nil && now != before {
			t.Fatalf("after %v the lead went from %+v to %+v", time.Since(began), before, now)
		}
		if idle := time.Since(*l.lastCommit.Load()); idle > time.Minute ||
			time.Since(began) > *steadyTime+time.Minute {
			t.Fatalf("the load is not served: %v, the last of them %v ago", l, idle)
		}
	}
	l.stop()
	primary = fixture.Must(c.WaitHealthy(t.Context()))(t)
	fixture.Equal(t, fixture.Must(c.Network(t.Context(), primary))(t), before)
	t.Logf("no election in %v: %v", time.Since(began).Round(time.Second), l)
}

// fullLoad writes at all nodes, while other processes want all cores.
type fullLoad struct {
	stop                 func()
	small, large, failed atomic.Int64
	lastCommit           atomic.Pointer[time.Time]
}

func (l *fullLoad) String() string {
	return fmt.Sprintf("%d small and %d large writes were committed, and %d refused or failed",
		l.small.Load(), l.large.Load(), l.failed.Load())
}

func startFullLoad(t *testing.T, users testcluster.Users) *fullLoad {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	l := &fullLoad{stop: func() { cancel(); running.Wait(); users.Close() }}
	l.lastCommit.Store(new(time.Now()))
	for range spinnersPerCore * runtime.NumCPU() {
		spinner := exec.CommandContext(ctx, "sh", "-c", "while :; do :; done")
		nodeproc.SetKillWithParent(spinner)
		fixture.Check(t, spinner.Start())
		running.Go(func() { _ = spinner.Wait() }) // it is killed
	}
	write := func(node, size, keys int, committed *atomic.Int64) {
		path := fmt.Sprintf("/app/register/%d-%d", size, rand.N(keys))
		if users.Put(ctx, node%len(users), path, size) == nil {
			committed.Add(1)
			l.lastCommit.Store(new(time.Now()))
		} else if ctx.Err() == nil {
			l.failed.Add(1)
		}
	}
	for i := range smallWriters {
		running.Go(func() {
			for ctx.Err() == nil {
				write(i, smallValue, smallKeys, &l.small)
			}
		})
	}
	for i := range largeWriters {
		running.Go(func() {
			for bursts := time.Tick(burstInterval); ctx.Err() == nil; {
				write(i, largeValue, largeKeys, &l.large)
				select {
				case <-bursts:
				case <-ctx.Done():
				}
			}
		})
	}
	return l
}
