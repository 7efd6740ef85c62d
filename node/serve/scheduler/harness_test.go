package scheduler

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/js-apps/jobs"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/ledger/txtime"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// testNode is a frontend and a scheduler on a store in memory. It commits when somebody waits.
type testNode struct {
	frontend.Ledger
	t         *testing.T
	store     *kv.Store
	front     *frontend.Frontend
	scheduler *Scheduler

	view                             atomic.Uint64
	skew                             atomic.Int64 // of the clock, as a time.Duration
	begun                            atomic.Int64
	backup, closed, full, alone, bad atomic.Bool

	mu             sync.Mutex
	times          []int64 // in ledger order
	maxUncommitted uint64
}

func (n *testNode) Begin() *kv.Tx      { n.begun.Add(1); return n.store.Begin() }
func (n *testNode) View() ledger.View  { return n.view.Load() }
func (n *testNode) CanReplicate() bool { return !n.backup.Load() }

func (n *testNode) ReadIndex(context.Context) (ledger.Seqno, error) {
	return n.store.Head().Seqno, nil
}

func (n *testNode) WaitCommitted(context.Context, ledger.TxID) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.store.Commit(n.store.Head().Seqno)
	return n.store.Flush()
}

func (n *testNode) Submit(tx *kv.Tx, _ frontend.SubmitOptions) (ledger.TxID, error) {
	defer tx.Release()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.store.Conflicts(tx) {
		return ledger.TxID{}, refusal.ErrConflict
	}
	id := ledger.TxID{View: n.View(), Seqno: n.store.Head().Seqno + 1}
	n.store.Apply(id, tx.WriteSet())
	n.maxUncommitted = max(n.maxUncommitted, id.Seqno-n.store.Committed())
	if millis := txtime.Written(tx.WriteSet()); millis > 0 {
		n.times = append(n.times, millis)
	}
	return id, nil
}

// newNode is for a bubble of synctest.
func newNode(t *testing.T, more ...frontend.Endpoint) *testNode {
	n := &testNode{t: t, store: kv.New(kv.NewMemBase(), kv.Options{})}
	t.Cleanup(func() { n.store.Close() })
	n.view.Store(2)
	clock := &Clock{
		NodeID: "own", Log: fixture.Quiet,
		Local: func() time.Time { return time.Now().Add(time.Duration(n.skew.Load())) },
		Voters: func() []string {
			if n.alone.Load() {
				return []string{"own", "silent"}
			}
			return []string{"own"}
		},
		FetchPeer: func(context.Context, string, any) error { return errors.New("silent") },
	}
	self, isOpen := func() frontend.Ledger { return n }, func() bool { return !n.closed.Load() }
	n.scheduler = New(Config{Clock: clock, IsOpen: isOpen, Ledger: self})
	n.scheduler.RegisterHooks(n.store)
	scheduled := []frontend.Policy{frontend.SchedulerPolicy{}}
	n.front = fixture.Must(frontend.New(frontend.Config{
		Ledger: self, Clock: clock.Now, Log: fixture.Quiet,
		DiskFull: func(string) bool { return n.full.Load() },
		Actors: []frontend.Actor{{Name: "app", Open: isOpen, Endpoints: append([]frontend.Endpoint{
			{Verb: "POST", Path: "/count/{name}", Auth: scheduled, Handler: n.countRun},
			{Verb: "POST", Path: "/open/{name}", Handler: n.countRun},
			{Verb: "POST", Path: "/stamp/{takes}", Handler: stamp},
			{Verb: "POST", Path: "/schedule/{in}", Handler: schedule},
			{Verb: "POST", Path: "/report", Mode: frontend.ReadOnly, Handler: n.scheduler.ServeReport},
		}, more...)}},
	}))(t)
	return n
}

// start runs the scheduler, and returns when it is idle. Its first steps would otherwise race with
// the test: a request would share the failure of a survey that began under earlier conditions.
func (n *testNode) start() *testNode {
	fixture.Background(n.t, func(ctx context.Context) { n.scheduler.Run(ctx, n.front) })
	synctest.Wait()
	return n
}

// countRun adds a byte to a row. For the name "bad" it then fails, while n.bad is set.
func (n *testNode) countRun(c *frontend.Context) error {
	runs, name := c.Tx().Map("runs"), []byte(c.Param("name"))
	before, _ := runs.Get(name)
	runs.Put(name, make([]byte, len(before)+1))
	if n.bad.Load() && string(name) == "bad" {
		panic("on purpose")
	}
	return nil
}

// stamp asks for the time twice, ignores errors, and writes without a read.
func stamp(c *frontend.Context) error {
	first, _ := c.Now()
	takes, _ := time.ParseDuration(c.Param("takes"))
	time.Sleep(takes)
	if second, _ := c.Now(); !second.Equal(first) {
		return errors.New("one run has two times")
	}
	c.Tx().Map("stamps").Put(nil, nil)
	return c.Raw(200, "", []byte(strconv.Itoa(c.Attempt)))
}

func schedule(c *frontend.Context) error {
	in, _ := time.ParseDuration(c.Param("in"))
	return c.Schedule(time.Now().Add(in), string(c.Req.Body), nil)
}

func (n *testNode) post(status int, target, body string) string {
	n.t.Helper()
	var response server.Response
	response.Reset()
	n.front.Handle(n.t.Context(), server.NewSession(&server.Interface{}, "", nil),
		&server.Request{Method: "POST", Target: target, Body: []byte(body)}, &response)
	if response.Status != status {
		n.t.Errorf("%s %s: %d %s, want %d", target, body, response.Status, response.Body, status)
	}
	return string(response.Body)
}

// addJobs stores due jobs unchecked, as an earlier deployment or primary may have left them.
func (n *testNode) addJobs(paths ...string) {
	tx, now := n.Begin(), time.Now().UnixMilli()
	for _, path := range paths {
		jobs.Job{Due: now, Path: path}.Add(tx)
	}
	txtime.Record(tx, now)
	fixture.Must(n.Submit(tx, frontend.SubmitOptions{}))(n.t)
}

// expectRuns lets time pass, and checks how many runs have counted.
func (n *testNode) expectRuns(after time.Duration, name string, want int) {
	n.t.Helper()
	time.Sleep(after)
	synctest.Wait() // for the scheduler's timers of the same instant
	tx := n.store.Begin()
	defer tx.Release()
	runs, _ := tx.Map("runs").Get([]byte(name))
	fixture.Equal(n.t, len(runs), want, name)
}

func (n *testNode) report() (r Report) {
	fixture.Decode(n.t, []byte(n.post(200, "/report", "")), &r)
	return r
}

func (n *testNode) recordedTimes() []int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.times
}

func withNode(t *testing.T, test func(*testing.T, *testNode)) {
	synctest.Test(t, func(t *testing.T) { test(t, newNode(t).start()) })
}
