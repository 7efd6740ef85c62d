// Package capacity watches the free space on the disks of a service's nodes, and decides whose
// writes the service still takes.
//
// Goroutines: only the caller's. Watch.Run is one, ended by its context.
package capacity

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// Config has what a Watch needs.
type Config struct {
	Dirs   []string // the first is that of the ledger
	Limits Limits
	// Read is the function Read, or another one in tests.
	Read func(dir string) (Disk, error)
	// Waits reports whether a write failed on a full disk and waits for free space.
	Waits func() bool
	// Voters returns the ids of the voting nodes and, during a change of the group, also those of
	// the old group. ok is false unless this node is the primary.
	Voters func() (voters, outgoing []string, ok bool)
	// Ask returns the report of another node. It is zero for a node that does not know the
	// question.
	Ask func(ctx context.Context, id string) (Report, error)
	ID  string
	Now func() time.Time
	Log *slog.Logger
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

// Watch follows the disks of a node and, while it is the primary, those of the others.
type Watch struct {
	cfg     Config
	status  atomic.Pointer[Status]
	stalled atomic.Int32  // number of writers that wait in AwaitRoom
	service atomic.Uint32 // the Level that decides about writes

	// Owned by the goroutine that runs.
	heard  map[string]answer
	warned time.Time
}

type answer struct {
	Report
	at time.Time
}

const (
	every = time.Second
	// patience is how long a node's last report counts. After that the node counts as gone.
	patience = 10 * time.Second
	// again is the time between two reminders for operators.
	again = 24 * time.Hour
)

// New makes a Watch that has no reports yet and refuses no writes.
func New(cfg Config) *Watch {
	w := &Watch{cfg: cfg, heard: map[string]answer{}}
	w.status.Store(&Status{})
	return w
}

// Run checks the disks each second until ctx ends.
func (w *Watch) Run(ctx context.Context) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		w.look(ctx)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// Refuses reports whether a write by a request to app, gov or node must be refused, because the
// disks are too full.
func (w *Watch) Refuses(frontend string) bool {
	level := Level(w.service.Load())
	return level >= Full || level == Reserve && frontend == "app"
}

// Status returns the newest status.
func (w *Watch) Status() Status { return *w.status.Load() }

func (w *Watch) look(ctx context.Context) {
	s := Status{Report: w.own()}
	w.warn(s.Report)
	service := Ample
	if voters, outgoing, ok := w.cfg.Voters(); ok {
		w.ask(ctx, voters, outgoing)
		service = max(w.of(voters, s.State), w.of(outgoing, s.State))
		if service == silent { // no majority answers: that is not about disks
			service = Ample
		}
		s.Service, s.Nodes = &service, w.reports()
	} else {
		clear(w.heard)
	}
	w.status.Store(&s)
	w.decide(service)
}

// own returns the report about the fullest disk of this node.
func (w *Watch) own() (r Report) {
	before := w.Status().State
	for i, dir := range w.cfg.Dirs {
		d, err := w.cfg.Read(dir)
		if err != nil {
			continue // no folder yet, or unknown: a write will tell
		}
		if l := w.cfg.Limits.next(before, d); i == 0 || l > r.State ||
			l == r.State && d.Free < r.Free {
			r = Report{d, l}
		}
	}
	if w.stalled.Load() > 0 || w.cfg.Waits() {
		r.State = Full
	}
	return r
}

// warn warns the operator when a disk of this node fills up, and then once a day.
func (w *Watch) warn(r Report) {
	before, now := w.Status().State, w.cfg.Now()
	switch {
	case r.State == Ample && before != Ample:
		w.cfg.Log.Info("the disk has room again", "free_bytes", r.Free)
	case r.State > before, r.State != Ample && now.Sub(w.warned) >= again:
		w.warned = now
		w.cfg.Log.Warn("the disk fills up: make room, or let members replace this node by one with a larger disk",
			"free_bytes", r.Free, "size_bytes", r.Size, "state", r.State.String())
	}
}

// ask gets the reports of the other nodes, all at the same time.
func (w *Watch) ask(ctx context.Context, groups ...[]string) {
	ctx, cancel := context.WithTimeout(ctx, every)
	defer cancel()
	var mu sync.Mutex // guards heard
	var asked sync.WaitGroup
	seen := map[string]bool{w.cfg.ID: true}
	for _, group := range groups {
		for _, id := range group {
			if seen[id] {
				continue
			}
			seen[id] = true
			asked.Go(func() {
				r, err := w.cfg.Ask(ctx, id)
				if err != nil {
					return
				}
				mu.Lock()
				defer mu.Unlock()
				w.heard[id] = answer{r, w.cfg.Now()}
			})
		}
	}
	asked.Wait()
	for id, a := range w.heard {
		if !seen[id] || w.cfg.Now().Sub(a.at) > patience {
			delete(w.heard, id)
		}
	}
}

// of returns how full the disks of a majority are.
func (w *Watch) of(group []string, own Level) Level {
	var list []Level
	for _, id := range group {
		a, ok := w.heard[id]
		switch {
		case id == w.cfg.ID:
			list = append(list, own)
		case ok:
			list = append(list, a.State)
		default:
			list = append(list, silent)
		}
	}
	return majority(list)
}

func (w *Watch) reports() map[string]Report {
	m := map[string]Report{}
	for id, a := range w.heard {
		m[id] = a.Report
	}
	return m
}

// decide sets whose writes are accepted from now on, and logs a change.
func (w *Watch) decide(service Level) {
	before := Level(w.service.Swap(uint32(service)))
	switch {
	case service >= Reserve && service != before:
		w.cfg.Log.Error("the disks of a majority of the nodes are nearly full: the service refuses writes, and takes them again by itself when there is room",
			"state", service.String(), "refused",
			map[bool]string{true: "all", false: "users"}[service == Full])
	case service < Reserve && before >= Reserve:
		w.cfg.Log.Info("the service takes writes again")
	}
}

const (
	// stallPause is how long a writer waits for free space before it tries again.
	stallPause = 250 * time.Millisecond
	// maxUnwritten is the most bytes that may wait in memory meanwhile.
	maxUnwritten = 1 << 30
)

// AwaitRoom is for a writer of state that found the disk full. It waits a while, as consensus does,
// and reports whether to try again. Waiting costs only memory. That grows only while other nodes
// go on.
func (w *Watch) AwaitRoom(ctx context.Context, unwritten int64) (again bool) {
	if unwritten > maxUnwritten {
		return false
	}
	w.stalled.Add(1)
	defer w.stalled.Add(-1)
	pause := time.NewTimer(stallPause)
	defer pause.Stop()
	select {
	case <-pause.C:
		return true
	case <-ctx.Done():
		return false
	}
}
