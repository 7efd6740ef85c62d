package consensus

import (
	"context"
	"errors"
	"fmt"
	"runtime/pprof"
	"time"

	"concordat/consensus/core"
	"concordat/ledger"
)

func (r *Replica) startGoroutines() {
	requests, responses := make(chan *core.SignJob), make(chan serviceSignature, 1)
	r.startGoroutine("consensus-clock", r.runClock)
	r.startGoroutine("consensus-signer", func() { r.runSigner(requests, responses) })
	r.startGoroutine("consensus-cosigner", func() { r.runCosigner(requests, responses) })
	r.startGoroutine("consensus-append", r.runAppend)
	r.startGoroutine("consensus-notify", r.runNotify)
	role := r.state.Load().role
	r.startGoroutine("consensus-log", func() { r.runLog(role) })
	if r.cfg.Transport == nil {
		return
	}
	r.startGoroutine("consensus-send", r.runSend)
	r.startGoroutine("consensus-fetch", r.runFetch)
	r.startGoroutine("consensus-read", r.runRead)
	for range r.cfg.Verifiers {
		r.startGoroutine("consensus-verify", r.runVerify)
	}
}

func (r *Replica) startGoroutine(name string, f func()) {
	r.running.Add(1)
	go pprof.Do(context.Background(), pprof.Labels("goroutine", name), func(context.Context) {
		defer r.running.Done()
		f()
	})
}

// scheduleWake makes the clock goroutine call Core.Wake at a time. A later request replaces an
// earlier one.
func (r *Replica) scheduleWake(at time.Duration) {
	select {
	case <-r.wakeClock:
	default:
	}
	select {
	case r.wakeClock <- at:
	default: // never: only the holder of the lock sends
	}
}

func (r *Replica) runClock() {
	ticker, timer := time.NewTicker(r.cfg.Tick), time.NewTimer(time.Hour)
	defer ticker.Stop()
	defer timer.Stop()
	for {
		select {
		case <-r.quit:
			return
		case at := <-r.wakeClock:
			timer.Reset(at - r.now())
		case <-timer.C:
			r.withCore(func(c *core.Core) { c.Wake(r.now()) })
		case <-ticker.C:
			r.tick()
		}
	}
}

// serviceSignature is the service's signature over a root.
type serviceSignature struct {
	cose []byte
	err  error
}

func (r *Replica) runCosigner(requests <-chan *core.SignJob, responses chan<- serviceSignature) {
	for {
		select {
		case <-r.quit:
			return
		case j := <-requests:
			cose, err := r.cfg.Signer.SignService(j.Root, j.ID)
			responses <- serviceSignature{cose, err}
		}
	}
}

func (r *Replica) runSigner(requests chan<- *core.SignJob, responses <-chan serviceSignature) {
	for {
		select {
		case <-r.quit:
			return
		case <-r.wakeSigner:
		}
		var job *core.SignJob
		r.withCore(func(*core.Core) { job, r.mu.sign = r.mu.sign, nil })
		if job == nil {
			continue
		}
		if err := r.signRoot(job, requests, responses); err != nil {
			r.stopWithError(fmt.Errorf("sign the root at %v: %w", job.ID, err))
			return
		}
	}
}

func (r *Replica) signRoot(job *core.SignJob, requests chan<- *core.SignJob,
	responses <-chan serviceSignature) error {
	select {
	case requests <- job:
	case <-r.quit:
		return nil
	}
	node, err := r.cfg.Signer.SignNode(job.Root, job.ID)
	service := <-responses
	if err = errors.Join(err, service.err); err != nil {
		return err
	}
	if err := job.Seal(node, service.cose); err != nil {
		return err
	}
	r.withCore(func(c *core.Core) { c.Signed(job) })
	return nil
}

// runAppend writes the core's appends. While one batch is being written, the next one is collected,
// so that with a slow disk one sync serves many segments.
func (r *Replica) runAppend() {
	lag := time.NewTimer(SyncLag)
	lag.Stop()
	for quit := false; !quit; {
		select {
		case <-r.quit:
			quit = true // once more, for the rest of the queue
		case <-r.wakeAppend:
		case <-lag.C:
		}
		if err := r.appendAll(); err != nil {
			r.transferOnDiskError(err)
			r.stopWithError(fmt.Errorf("write the ledger: %w", err))
			return
		}
		if behind := r.disk.UnsyncedBytes(); behind > 0 {
			lag.Reset(SyncLag)
		}
	}
}

func (r *Replica) appendAll() error {
	for {
		var batch []core.DiskWork
		r.withCore(func(*core.Core) {
			batch, r.mu.diskQueue = r.mu.diskQueue, nil
			r.mu.writing = len(batch) > 0
		})
		if len(batch) == 0 {
			return r.syncIfLagging(0)
		}
		began := r.now()
		if err := r.disk.WriteBatch(batch); err != nil {
			return err
		}
		r.reportAppendLatency(batch, began)
		r.clearDiskFull()
		r.withCore(func(c *core.Core) {
			for _, w := range batch {
				if w.Append != nil {
					c.Appended(w.Append)
				}
			}
			r.mu.writing = false
			r.wakeVerifiers()
		})
		if err := r.disk.CompleteChunks(batch); err != nil {
			return err
		}
		r.clearDiskFull()
		if err := r.syncIfLagging(SyncLagBytes); err != nil {
			return err
		}
	}
}

// syncIfLagging syncs in mode SyncAsync when more than limit bytes wait for it.
func (r *Replica) syncIfLagging(limit int) error {
	if r.disk.UnsyncedBytes() <= limit {
		return nil
	}
	return r.disk.Sync()
}

func (r *Replica) runNotify() {
	var notified ledger.TxID
	for {
		select {
		case <-r.quit:
			return
		case <-r.wakeNotify:
		}
		r.notifying.Time(func() { notified = r.runCallbacks(notified) })
		r.notified.Store(notified.Seqno)
	}
}

// runCallbacks reports a new group, the commits after notified, and due snapshots. It returns the
// newest commit that it has reported.
func (r *Replica) runCallbacks(notified ledger.TxID) ledger.TxID {
	var dueSnapshots []SnapshotDue
	var group *Group
	to := r.Committed() // first, so that dueSnapshots has all up to there
	r.withCore(func(c *core.Core) {
		dueSnapshots, r.mu.dueSnapshots = r.mu.dueSnapshots, nil
		if r.mu.groupChanged {
			r.mu.groupChanged, group = false, new(c.Group())
		}
	})
	if group != nil && r.cfg.OnGroup != nil {
		r.cfg.OnGroup(*group)
	}
	if to.Seqno > notified.Seqno {
		notified = to
		r.onCommit.Lock()
		fs := r.onCommit.fs
		r.onCommit.Unlock()
		for _, f := range fs {
			f(to)
		}
	}
	for _, d := range dueSnapshots {
		r.cfg.OnSnapshotDue(d)
	}
	return notified
}

// stopWithError stops the replica permanently, since its disk, its signer or its state cannot be
// trusted any more. Nothing is retried. If Stop has ended the replica already, the error is only
// logged.
func (r *Replica) stopWithError(err error) {
	r.disableCore()
	r.shutdownOnce(err, func() {
		r.log.Error("consensus has stopped", "err", err)
		if r.cfg.OnFatal != nil {
			r.cfg.OnFatal(err)
		}
	})
	if r.end.err == nil {
		r.log.Error("consensus failed while it stopped", "err", err)
	}
}

// shutdownOnce ends the replica and runs then. Later calls do nothing.
func (r *Replica) shutdownOnce(err error, then func()) {
	r.end.Do(func() {
		r.end.err = err
		close(r.end.done)
		close(r.quit)
		then()
	})
}

// disableCore makes every later attempt to lock the core fail.
func (r *Replica) disableCore() {
	r.mu.Lock()
	r.mu.failed = true
	r.mu.Unlock()
}

// RefuseLeadership announces that Stop will follow: from now on this node accepts no leadership
// from another one. All nodes of a group may stop at once.
func (r *Replica) RefuseLeadership() { r.leaving.Store(true) }

// Stop ends the replica once all that it has accepted from clients is signed and durable, and
// closes the ledger files. A leader of other nodes first transfers the leadership, which takes at
// most about an election. Other nodes do not wait. When ctx ends before that, Stop returns an
// error, and some goroutines never end. The caller must have stopped submitting. Only the first
// call has an effect.
func (r *Replica) Stop(ctx context.Context) error {
	if r.stopping.Swap(true) {
		return nil
	}
	r.RefuseLeadership()
	if !r.Health().LacksQuorum {
		r.tryTransfer(ctx)
	}
	err := r.drainPending(ctx)
	r.shutdownOnce(nil, func() {})
	ended := make(chan struct{})
	go func() {
		r.running.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-ctx.Done():
		r.disableCore()
		return errors.Join(err, ctx.Err())
	}
	r.disableCore()
	for _, d := range r.mu.dueSnapshots { // these will no longer be reported
		d.State.Release()
	}
	if r.cfg.Sync != SyncNone && r.end.err == nil {
		err = errors.Join(err, r.disk.Sync())
	}
	return errors.Join(err, r.end.err, r.disk.Ledger.Close())
}

// drainPending stops sequencing, and waits until the transactions that this leader has accepted are
// committed.
func (r *Replica) drainPending(ctx context.Context) error {
	for {
		var changed chan struct{}
		pending := false
		r.withCore(func(c *core.Core) {
			c.Drain()
			changed, pending = r.mu.changed, c.HasUncommittedWrites()
		})
		if !pending {
			return nil
		}
		if r.Health().LacksQuorum {
			return errors.New("stopped with transactions pending: there is no working quorum")
		}
		select {
		case <-changed:
		case <-r.end.done:
			return nil // Stop has the reason
		case <-ctx.Done():
			return fmt.Errorf("stopped with transactions pending: %w", ctx.Err())
		}
	}
}

// Wait waits until the replica has stopped, and returns the reason: nil after Stop.
func (r *Replica) Wait() error {
	<-r.end.done
	return r.end.err
}

// Done returns a channel that is closed once the replica accepts nothing more.
func (r *Replica) Done() <-chan struct{} { return r.end.done }
