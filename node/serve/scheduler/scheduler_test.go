package scheduler

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/js-apps/jobs"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

func TestAJobRunsOnceAndOnTime(t *testing.T) {
	withNode(t, func(t *testing.T, n *testNode) {
		n.post(200, "/schedule/1h", "/count/later")
		for range 3 {
			n.post(200, "/schedule/1s", "/count/equal")
		}
		n.expectRuns(time.Second-time.Millisecond, "equal", 0)
		n.expectRuns(2*time.Millisecond, "equal", 3)
		n.post(200, "/schedule/-1h", "/count/past?x=1")
		n.expectRuns(time.Second, "past", 1)
		n.expectRuns(time.Hour-3*time.Second, "later", 0)
		n.expectRuns(time.Second, "later", 1)
		head := n.store.Head()
		n.expectRuns(time.Hour, "equal", 3)
		fixture.Equal(t, n.store.Head(), head, "an idle service writes nothing")
	})
}

func TestAServiceWithoutTimeOnlyWatchesItsSignatures(t *testing.T) {
	withNode(t, func(t *testing.T, n *testNode) {
		n.post(200, "/open/a", "")
		time.Sleep(time.Hour)
		synctest.Wait()
		fixture.Equal(t, int(n.begun.Load()), 2+int(time.Hour/driftInterval))
		fixture.Equal(t, len(n.recordedTimes()), 0)
		fixture.Equal(t, n.scheduler.Clock.last.Load(), nil)
	})
}

func TestOnlyJobsPassThePolicyAndOnlyThere(t *testing.T) {
	withNode(t, func(t *testing.T, n *testNode) {
		n.post(401, "/count/a", "")
		for _, path := range []string{"/open/a", "/gone", "/app/count/a", "/../gov/x"} {
			n.post(500, "/schedule/0s", path)
		}
		n.addJobs("/open/a", "/gone/secret")
		n.expectRuns(time.Minute, "a", 0)
		fixture.DeepEqual(t, n.report().Jobs,
			JobsReport{Failing: 2, FailingRoutes: []string{RemovedRoute}})
	})
}

func TestAFailingJobBacksOffAndBlocksNoOther(t *testing.T) {
	withNode(t, func(t *testing.T, n *testNode) {
		n.bad.Store(true)
		n.post(200, "/schedule/1s", "/count/bad")
		n.post(200, "/schedule/1001ms", "/count/good")
		n.expectRuns(1100*time.Millisecond, "good", 1)
		n.expectRuns(3*time.Hour, "bad", 0)
		// the first run, twelve retries within 4,095 seconds, and one after a further hour
		fixture.Equal(t, n.front.Metrics().Exceptions["POST /app/count/{name}"], 14)
		fixture.DeepEqual(t, n.report().Jobs,
			JobsReport{Failing: 1, FailingRoutes: []string{"/app/count/{name}"}})
		n.bad.Store(false)
		n.expectRuns(3*time.Hour, "bad", 1)
		fixture.DeepEqual(t, n.report().Jobs, JobsReport{})
	})
}

func TestJobsWaitUntilTheNodeMayWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.closed.Store(true) // a service opens only once
		n.start()
		for i, obstacle := range []*atomic.Bool{&n.closed, &n.backup, &n.full, &n.alone} {
			obstacle.Store(true)
			n.addJobs("/count/a")
			n.expectRuns(time.Minute, "a", i)
			if obstacle != &n.closed {
				fixture.DeepEqual(t, n.report().Jobs, JobsReport{OverdueSeconds: 60})
			}
			obstacle.Store(false)
			n.expectRuns(time.Minute, "a", i+1)
		}
	})
}

func TestAJobWhoseRunWasRolledBackRunsAgain(t *testing.T) {
	withNode(t, func(t *testing.T, n *testNode) {
		n.post(200, "/schedule/1s", "/count/a")
		n.post(200, "/schedule/2s", "/count/a")
		n.expectRuns(time.Minute, "a", 2)
		n.mu.Lock()
		n.store.Rollback(2)
		n.mu.Unlock()
		n.view.Add(1)
		n.expectRuns(0, "a", 0)
		n.scheduler.Wake()
		n.expectRuns(time.Second, "a", 2)
	})
}

func TestAJobRunsNeitherEarlyNorTwice(t *testing.T) {
	withNode(t, func(t *testing.T, n *testNode) {
		n.post(200, "/schedule/1s", "/count/a")
		tx := n.Begin()
		job, _ := jobs.Next(tx, jobs.Table, nil)
		tx.Release()
		fixture.Fails(t, fixture.Err(n.front.RunJob(t.Context(), job)), frontend.ErrJobEarly)
		n.expectRuns(time.Minute, "a", 1)
		fixture.Fails(t, fixture.Err(n.front.RunJob(t.Context(), job)), fixture.AnyError)
		n.expectRuns(time.Minute, "a", 1)
	})
}

func TestDueJobsLeaveRoomInTheLedger(t *testing.T) {
	withNode(t, func(t *testing.T, n *testNode) {
		n.addJobs(slices.Repeat([]string{"/count/a"}, 500)...)
		n.expectRuns(time.Minute, "a", 500)
		n.mu.Lock()
		defer n.mu.Unlock()
		fixture.Equal(t, n.maxUncommitted, 1+maxBatchJobs)
	})
}

func TestTimedWritesKeepTheirOrderAndRarelyConflict(t *testing.T) {
	withNode(t, func(t *testing.T, n *testNode) {
		const writers, each = 8, 500
		var all sync.WaitGroup
		for i := range writers {
			all.Go(func() {
				for range each {
					n.post(200, fmt.Sprintf("/stamp/%dus", 2000+700*i), "")
				}
			})
		}
		fixture.Equal(t, n.post(200, "/stamp/500ms", ""), "2", "runs of a slow request")
		all.Wait()
		if conflicts := n.front.Metrics().Conflicts; conflicts > writers*each/20 {
			t.Errorf("%d conflicts in %d writes", conflicts, writers*each)
		}
		n.skew.Store(int64(-time.Hour))
		n.post(200, "/stamp/0s", "")
		times := n.recordedTimes()
		fixture.Equal(t, len(times), writers*each+2)
		fixture.Equal(t, slices.IsSorted(times), true)
		if lag := time.Since(time.UnixMilli(times[len(times)-1])); lag > 110*time.Millisecond {
			t.Errorf("the ledger's time lags by %v", lag)
		}
	})
}

func TestARunWithoutATimeIsDropped(t *testing.T) {
	withNode(t, func(t *testing.T, n *testNode) {
		n.alone.Store(true)
		fixture.Contains(t, n.post(503, "/stamp/0s", ""), frontend.CodeTimeUnavailable)
		fixture.Equal(t, n.store.Head().Seqno, 0)
		n.alone.Store(false)
		n.post(200, "/stamp/0s", "")
	})
}

func TestANodeReportsATimeThatStrays(t *testing.T) {
	withNode(t, func(t *testing.T, n *testNode) {
		for _, skew := range []time.Duration{0, time.Hour, 0, -time.Hour, 0} {
			n.skew.Store(int64(skew))
			time.Sleep(driftInterval + time.Second)
			n.addJobs() // by the true clock
			time.Sleep(driftInterval)
			drift := time.Duration(n.report().Nodes[0].DriftSeconds) * time.Second
			fixture.Equal(t, drift.Round(time.Minute), -skew)
		}
	})
}
