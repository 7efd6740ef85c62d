package scheduler

import (
	"testing"
	"testing/synctest"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/jobs"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

func (n *testNode) commit(write func(*kv.Tx)) {
	tx := n.Begin()
	write(tx)
	id := fixture.Must(n.Submit(tx, frontend.SubmitOptions{}))(n.t)
	fixture.Check(n.t, n.WaitCommitted(n.t.Context(), id))
}

func (n *testNode) deploy() {
	n.commit(func(tx *kv.Tx) { tx.Map(tables.ModulesTable).Put([]byte("/a.js"), nil) })
}

func (n *testNode) elect() {
	n.view.Add(1)
	n.scheduler.Wake()
}

func TestADeploymentRetriesFailedJobsAtOnce(t *testing.T) {
	for _, change := range []func(*testNode){(*testNode).deploy, (*testNode).elect} {
		withNode(t, func(t *testing.T, n *testNode) {
			n.bad.Store(true)
			n.post(200, "/schedule/1s", "/count/bad")
			n.post(200, "/schedule/24h", "/count/later")
			n.expectRuns(3*time.Hour, "bad", 0)
			change(n)
			n.expectRuns(time.Minute, "bad", 0)
			fixture.Equal(t, n.front.Metrics().Exceptions["POST /app/count/{name}"], 14+1)
			n.bad.Store(false)
			n.full.Store(true)
			change(n)
			n.expectRuns(time.Second, "bad", 0)
			n.full.Store(false)
			n.expectRuns(time.Second, "bad", 1)
			n.expectRuns(0, "later", 0)
		})
	}
}

func TestTheReportNamesARemovedRoute(t *testing.T) {
	withNode(t, func(t *testing.T, n *testNode) {
		n.commit(func(tx *kv.Tx) {
			for _, route := range []string{"/cutoff", "/gone/{id}", "/done/{id}"} {
				jobs.NoteRoute(tx, route)
			}
		})
		n.addJobs("/cutoff?secret", "/gone/secret", "/gone/other", "/unknown")
		time.Sleep(time.Minute)
		fixture.SlicesEqual(t, n.report().Jobs.RemovedRoutes, []string{"/app/cutoff", "/app/gone/{id}"})
	})
}

func TestEachTimeOfARecurringJobRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, frontend.Endpoint{
			Verb: "POST", Path: "/tick", Auth: []frontend.Policy{frontend.SchedulerPolicy{}},
			Recurs: fixture.Must(jobs.ParseRecurrence("* * * * *", "UTC"))(t), Handler: new(testNode).countRun,
		}).start()
		pass := func(seconds, want int) {
			t.Helper()
			for range seconds {
				time.Sleep(time.Second)
				synctest.Wait()
				fixture.Check(t, n.WaitCommitted(t.Context(), ledger.TxID{}))
			}
			n.expectRuns(0, "", want)
		}
		n.elect()
		pass(59, 0)
		pass(91, 2)
		n.backup.Store(true)
		pass(300, 2)
		n.backup.Store(false)
		n.elect()
		pass(20, 7)
		n.expectRuns(30*time.Second, "", 8)
		n.mu.Lock()
		n.store.Rollback(n.store.Committed())
		n.mu.Unlock()
		n.elect()
		pass(60, 9)
	})
}
