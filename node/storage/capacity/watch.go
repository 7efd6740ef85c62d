// Package capacity watches the free space on the disks of a service's nodes, and decides whose
// writes the service still takes.
//
// All nodes hold the same ledger, so disks of one size fill at the same time. Before that happens
// the primary refuses the writes of users. It leaves a reserve for members, who can then still
// replace nodes, and for the writes of the service itself. A majority decides: a service must go on
// while more than half of its nodes work. So one small disk, or one node with a false report, must
// not stop it.
//
// A timer reads the free space, and a request does so only near the reserve. Every writer of large
// files but the ledger asks before it writes. Other programs fill disks too, and some file systems
// do not know their free space. Then writes can still fail, and consensus waits until there is
// space. Here that counts as a full disk.
//
// Goroutines: only the caller's. Monitor.Run is one, ended by its context.
package capacity

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"concordat/ledger/base/retry"
	"concordat/ledger/base/silence"
	"concordat/node/host/conditions"
	"concordat/node/nodeapi"
)

// Config has what a Monitor needs.
type Config struct {
	Dirs   []string // the first is that of the ledger
	Limits Limits
	// Read is the function Read, or another one in tests.
	Read func(dir string) (Disk, error)
	// IsStalled reports whether a write failed on a full disk and waits for free space.
	IsStalled func() bool
	// Voters returns the ids of the voting nodes and, during a change of the group, also those of
	// the old group. ok is false unless this node is the primary.
	Voters func() (voters, outgoing []string, ok bool)
	// FetchReport fetches the report of another node. It is zero for a node that does not know the
	// request.
	FetchReport func(ctx context.Context, id string) (Report, error)
	ID          string
	Now         func() time.Time
	Log         *slog.Logger
}

// Report is a node's report about its fullest disk.
type Report struct {
	Disk
	State Level `json:"state"`
}

// Status is the state that a node shows to its operator.
type Status struct {
	Report
	// Service is the state of a majority, and Nodes has the states of all nodes. Only the primary
	// knows them.
	Service *Level            `json:"service_state,omitempty"`
	Nodes   map[string]Report `json:"nodes,omitempty"`
}

// Monitor polls the disks of a node and, while it is the primary, those of the others.
type Monitor struct {
	cfg     Config
	status  atomic.Pointer[Status]
	stalled atomic.Int32  // number of writers that wait in AwaitFreeSpace
	service atomic.Uint32 // the Level that decides about writes

	atReserve  atomic.Int32  // number of writers that wait in AwaitHeadroom
	usersFloor atomic.Uint64 // see findUsersFloor

	// Owned by the goroutine of Run.
	lastReports map[string]timedReport
	lastWarning time.Time
}

type timedReport struct {
	Report
	at time.Time
}

const (
	pollInterval = time.Second
	// pollTimeout is how long the nodes of a poll may be silent.
	pollTimeout = 2 * time.Second
	// reportTTL is how long a node's last report counts. After that the node counts as gone.
	reportTTL = 10 * time.Second
	// reminderInterval is the time between two reminders for operators.
	reminderInterval = 24 * time.Hour
)

// New makes a Monitor that has no reports yet and refuses no writes.
func New(cfg Config) *Monitor {
	w := &Monitor{cfg: cfg, lastReports: map[string]timedReport{}}
	w.status.Store(&Status{})
	return w
}

// Run checks the disks each second until ctx ends.
func (w *Monitor) Run(ctx context.Context) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		w.pollDisks(ctx)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// RefusesWrites reports whether a write by a request to app, gov or node must be refused, because
// the disks are too full.
func (w *Monitor) RefusesWrites(frontend string) bool {
	level := Level(w.service.Load())
	return level >= Full || frontend == "app" && (level == Reserve || w.isBelowUsersFloor())
}

// Conditions is a conditions.Source.
func (w *Monitor) Conditions() []nodeapi.Condition {
	if Level(w.service.Load()) >= Reserve {
		return conditions.If(true, "InsufficientStorage",
			"refuses users' writes, since the disks of a majority are nearly full",
			"have the operators make room")
	}
	return conditions.If(w.Status().State >= Reserve, "DiskFull",
		"has no room on its disk for users' writes", "have its operator make room")
}

// Status returns the newest status.
func (w *Monitor) Status() Status { return *w.status.Load() }

func (w *Monitor) pollDisks(ctx context.Context) {
	s := Status{Report: w.localReport()}
	w.logLocalLevel(s.Report)
	service := Ample
	if voters, outgoing, ok := w.cfg.Voters(); ok {
		before, _ := w.cfg.Read(w.cfg.Dirs[0]) // an unknown disk has no floor
		w.pollPeers(ctx, voters, outgoing)
		service = max(w.groupLevel(voters, s.State), w.groupLevel(outgoing, s.State))
		if service == unreachable { // no majority answers: that is not about disks
			service = Ample
		}
		s.Service, s.Nodes = &service, w.peerReports()
		w.usersFloor.Store(w.findUsersFloor(voters, s.Report, before))
	} else {
		w.usersFloor.Store(0)
		clear(w.lastReports)
	}
	w.status.Store(&s)
	w.setServiceLevel(service)
}

// localReport returns the report about the fullest disk of this node.
func (w *Monitor) localReport() (r Report) {
	before := w.Status().State
	for i, dir := range w.cfg.Dirs {
		d, err := w.cfg.Read(dir)
		if err != nil {
			continue // no folder yet, or unknown: a write will tell
		}
		if l := w.cfg.Limits.levelWithHysteresis(before, d); i == 0 || l > r.State ||
			l == r.State && d.Free < r.Free {
			r = Report{d, l}
		}
	}
	if w.atReserve.Load() > 0 {
		r.State = max(r.State, Reserve)
	}
	if w.stalled.Load() > 0 || w.cfg.IsStalled() {
		r.State = Full
	}
	return r
}

// logLocalLevel warns the operator when a disk of this node fills up, and then once a day.
func (w *Monitor) logLocalLevel(r Report) {
	before, now := w.Status().State, w.cfg.Now()
	switch {
	case r.State == Ample && before != Ample:
		w.cfg.Log.Info("the disk has room again", "free_bytes", r.Free)
	case r.State > before, r.State != Ample && now.Sub(w.lastWarning) >= reminderInterval:
		w.lastWarning = now
		w.cfg.Log.Warn("the disk fills up: make room, or let members replace this node by one with a larger disk",
			"free_bytes", r.Free, "size_bytes", r.Size, "state", r.State.String())
	}
}

// pollPeers fetches the reports of the other nodes, all at the same time.
func (w *Monitor) pollPeers(ctx context.Context, groups ...[]string) {
	ctx, timer := silence.WithTimeout(ctx, pollTimeout)
	defer timer.Stop()
	var mu sync.Mutex // guards lastReports
	var wg sync.WaitGroup
	seen := map[string]bool{w.cfg.ID: true}
	for _, group := range groups {
		for _, id := range group {
			if seen[id] {
				continue
			}
			seen[id] = true
			wg.Go(func() {
				r, err := w.cfg.FetchReport(ctx, id)
				if err != nil {
					return
				}
				mu.Lock()
				defer mu.Unlock()
				w.lastReports[id] = timedReport{r, w.cfg.Now()}
			})
		}
	}
	wg.Wait()
	for id, a := range w.lastReports {
		if !seen[id] || w.cfg.Now().Sub(a.at) > reportTTL {
			delete(w.lastReports, id)
		}
	}
}

// groupLevel returns how full the disks of a majority are.
func (w *Monitor) groupLevel(group []string, own Level) Level {
	var list []Level
	for _, id := range group {
		a, ok := w.lastReports[id]
		switch {
		case id == w.cfg.ID:
			list = append(list, own)
		case ok:
			list = append(list, a.State)
		default:
			list = append(list, unreachable)
		}
	}
	return majorityLevel(list)
}

func (w *Monitor) peerReports() map[string]Report {
	m := map[string]Report{}
	for id, a := range w.lastReports {
		m[id] = a.Report
	}
	return m
}

// setServiceLevel sets whose writes are accepted from now on, and logs a change.
func (w *Monitor) setServiceLevel(service Level) {
	before := Level(w.service.Swap(uint32(service)))
	switch {
	case service >= Reserve && service != before:
		w.cfg.Log.Error("the disks of a majority of the nodes are nearly full: the service refuses writes, and takes them again by itself when there is room",
			"state", service.String(), "refused",
			map[bool]string{true: "all", false: "users"}[service == Full])
	case service < Reserve && before >= Reserve && w.Status().Service != nil: // a primary knows
		w.cfg.Log.Info("the service takes writes again")
	}
}

const (
	// diskFullRetryDelay is how long a writer waits for free space before it tries again.
	diskFullRetryDelay = 250 * time.Millisecond
	// maxUnwritten is the most bytes that may wait in memory meanwhile.
	maxUnwritten = 1 << 30
)

// AwaitFreeSpace is for a writer of state that found the disk full. It waits a while, as consensus
// does, and reports whether to try again. Waiting costs only memory. That grows only while other
// nodes go on.
func (w *Monitor) AwaitFreeSpace(ctx context.Context, unwritten int64) (tryAgain bool) {
	if unwritten > maxUnwritten {
		return false
	}
	w.stalled.Add(1)
	defer w.stalled.Add(-1)
	return retry.Sleep(ctx, diskFullRetryDelay) == nil
}
