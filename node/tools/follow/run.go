// run.go has the loops that feed package core and carry out its decisions.

package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"concordat/ledger/base/retry"
	"concordat/node/tools/follow/internal/sourceplan"
)

// syncInterval is the time between two syncs of the ledger files.
const syncInterval = time.Second

// Run follows the ledger until the context ends. An error is about the follower's own files.
func (f *Follower) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(f.withShortcut(ctx))
	var all sync.WaitGroup
	defer f.publishEnd()
	defer all.Wait()
	defer stop()
	f.learnSources()
	f.startProbes(ctx, &all, f.listSources())
	all.Go(func() { retry.Every(ctx, sourceplan.ProbeInterval, f.checkSources) })
	all.Go(func() {
		retry.Every(ctx, syncInterval, func(context.Context) {
			f.checkCopy()
			_ = f.syncCopy() // the next write meets the error
		})
	})
	f.verifier.stopped = ctx.Done()
	var scheduler sourceplan.Scheduler
	for ctx.Err() == nil {
		if f.sourcesOutdated.Load() {
			f.sourcesOutdated.Store(false)
			f.learnSources()
			f.startProbes(ctx, &all, f.listUnprobed())
			scheduler = sourceplan.Scheduler{}
		}
		if err := f.readNextSource(ctx, &scheduler); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// observe returns the input of the scheduler. Any goroutine may call it.
func (f *Follower) observe() sourceplan.Observation {
	o := sourceplan.Observation{Now: time.Now(), Sources: f.loadSourceStates()}
	o.Head, o.Writing = f.view.Load().headSeqno(), f.writing.Load()
	f.mu.Lock()
	defer f.mu.Unlock()
	o.Blocked = f.mu.blockedBy != ""
	return o
}

// readNextSource reads the source that the scheduler chooses, or waits a moment if none is ready.
func (f *Follower) readNextSource(ctx context.Context, scheduler *sourceplan.Scheduler) error {
	if err := f.verifier.store.BackgroundError(); err != nil {
		return err
	}
	if scheduler.BeginLossCheck(time.Now()) {
		for _, s := range f.listSources() {
			if _, err := f.acceptLoss(ctx, s); err != nil {
				return err
			}
		}
	}
	read := scheduler.Next(f.observe())
	if read == nil {
		return retry.Sleep(ctx, PollInterval)
	}
	s := f.listSources()[read.Source]
	f.logFallback(s)
	err := f.runRead(ctx, s, read)
	stall := scheduler.Finish(read, s.loadState())
	if err == nil && stall != nil {
		err = stall
	}
	return f.finishRead(s, err)
}

// runRead reads from a source until it fails or a tick ends the read. A second goroutine ticks, and
// owns read until runRead returns.
func (f *Follower) runRead(ctx context.Context, s *trackedSource, read *sourceplan.Read) error {
	ctx, stop := context.WithCancel(ctx)
	var ticker sync.WaitGroup
	defer ticker.Wait()
	defer stop()
	ticker.Go(func() {
		retry.Every(ctx, sourceplan.TickInterval, func(context.Context) {
			if read.Tick(f.observe()) || f.sourcesOutdated.Load() ||
				f.view.Load().store.BackgroundError() != nil {
				stop()
			}
		})
	})
	return f.verifier.readFrom(ctx, s, 0)
}

// finishRead records why a read ended. It returns an error that is no fault of the source.
func (f *Follower) finishRead(s *trackedSource, err error) error {
	if fault, ok := errors.AsType[*Fault](err); ok {
		s.recordFault(f, fault)
	} else if err != nil {
		return err
	}
	return f.verifier.saveIfOnRoute()
}

// CatchUp reads from each source in order what it has now, and from own nodes first. If a source
// was not followed to its end, the error has a *Fault.
func (f *Follower) CatchUp(ctx context.Context) error {
	defer f.publishEnd()
	f.verifier.stopped = ctx.Done()
	ctx = f.withShortcut(ctx)
	f.markOwnSources()
	faults := map[*trackedSource]*Fault{}
	for s := f.nextUnread(faults); s != nil; s = f.nextUnread(faults) {
		if err := f.catchUpWith(ctx, s); err != nil {
			return err
		}
		faults[s] = s.loadState().Fault()
		f.learnSources()
	}
	var failed error
	for _, s := range f.listSources() {
		if faults[s] != nil && !f.isAbandoned(s) {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", s, faults[s]))
		}
	}
	err := f.verifier.store.Files.Wait()
	return cmp.Or(ctx.Err(), err, failed)
}

// nextUnread returns the next source of a single pass, nil at its end.
func (f *Follower) nextUnread(read map[*trackedSource]*Fault) (next *trackedSource) {
	for _, s := range f.listSources() {
		if _, done := read[s]; done {
			continue
		}
		if s.loadState().IsOwn {
			return s
		}
		next = cmp.Or(next, s)
	}
	return next
}

// catchUpWith probes a source, and reads it up to its claim. An error is no fault of the source.
func (f *Follower) catchUpWith(ctx context.Context, s *trackedSource) error {
	f.probeSource(ctx, s)
	lost, err := f.acceptLoss(ctx, s)
	if err != nil {
		return err
	}
	if lost {
		f.probeSource(ctx, s)
	}
	probed := s.loadState()
	target := probed.CatchUpTarget()
	if target == 0 {
		return nil
	}
	if err := f.finishRead(s, f.verifier.readFrom(ctx, s, target)); err != nil {
		return err
	}
	if s.loadState().ReadFault != nil {
		limited, stop := context.WithTimeout(ctx, sourceplan.ProbeTimeout)
		defer stop()
		f.checkpointClaim(limited, f.view.Load(), s, probed.Claim, true)
	}
	return nil
}

// publishEnd tells readers that nothing more will come.
func (f *Follower) publishEnd() {
	last := *f.view.Load()
	last.ended = true
	f.publishView(&last)
}

// checkCopy ends the follower if its next start would not find what it has stored.
func (f *Follower) checkCopy() {
	s := f.view.Load().store
	if s == nil {
		return
	}
	restored, err := s.Files.CheckFiles()
	for _, name := range restored {
		f.opts.Log.Warn("another program has removed, moved or replaced the open ledger file, which the follower has written again: exclude its folder from jobs that clean up files", "file", name)
	}
	if err != nil {
		s.BackgroundErr.Store(&err)
	}
}

// syncCopy makes the ledger files durable up to the head. Once it has failed it always does.
func (f *Follower) syncCopy() error {
	if s := f.view.Load().store; s != nil {
		return s.Files.Sync()
	}
	return nil
}
