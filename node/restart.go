package node

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"

	"concordat/ledger/base/retry"
	"concordat/node/cluster/boot"
	"concordat/node/host/outputs"
)

// Restarter runs the nodes of a process with command.type Auto, one after the other. Each has new
// keys. The PID file and the notice of a stop belong to the process, and so outlast them.
//
// Unlike a Node it keeps the platform's means to make evidence, unless Options.CloseEvidence is
// set. Sealing keys are derived once.
type Restarter struct {
	opts    Options
	files   outputs.Files
	current atomic.Pointer[Node] // nil between two nodes
	notice  atomic.Bool

	failed chan error
	cancel context.CancelFunc
	ended  chan struct{} // closed when no further node is started
}

// RestartError ends a Restarter whose process can make no more evidence. The next process should
// get the setback in its Options.
type RestartError struct {
	Setback boot.Setback
	Cause   error
}

func (e *RestartError) Error() string { return "it needs new keys: " + e.Cause.Error() }

// StartAuto starts the first node, as Start does.
func StartAuto(o Options) (*Restarter, error) {
	if err := o.validateStart(); err != nil {
		return nil, err
	}
	r := &Restarter{opts: o, failed: make(chan error, 1), ended: make(chan struct{})}
	if name := o.Config.Output.PID; name != "" {
		if err := r.files.WritePID(o.resolvePath(name)); err != nil {
			return nil, fmt.Errorf("output_files.pid_file: %w", err)
		}
	}
	c := *o.Config
	c.Output.PID, r.opts.Config = "", &c
	r.opts.detachSealer()
	n, err := Start(r.opts)
	if err != nil {
		return nil, errors.Join(err, r.files.Cleanup(true))
	}
	r.current.Store(n)
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	go func() { // ends with Stop
		defer close(r.ended)
		r.failed <- r.run(ctx)
	}()
	return r, nil
}

// run replaces each node that ends, until ctx ends or no further node should try.
func (r *Restarter) run(ctx context.Context) error {
	for {
		n := r.current.Load()
		var cause error
		select {
		case <-ctx.Done():
			return ctx.Err()
		case cause = <-n.Failed():
		}
		setback, again := n.boot.Setback(cause)
		if !again {
			return cause
		}
		if r.opts.CloseEvidence != nil {
			return &RestartError{Setback: setback, Cause: cause}
		}
		r.opts.Setback = setback
		r.opts.Log.Warn("boot: this node starts again inside its process, with new keys",
			"because", cause.Error())
		r.current.Store(nil)
		if err := n.Stop(); errors.Is(err, context.DeadlineExceeded) {
			return errors.Join(cause, err) // some of its goroutines may still write
		}
		debug.FreeOSMemory() // the budget has room for one node
		if err := r.startNext(ctx); err != nil {
			return err
		}
	}
}

// An outgoing connection of any program may hold a port for a moment while the node has closed it.
const (
	maxBindAttempts = 20
	bindRetryDelay  = 250 * time.Millisecond
)

func (r *Restarter) startNext(ctx context.Context) error {
	for attempt := 1; ctx.Err() == nil; attempt++ {
		n, err := Start(r.opts)
		if err == nil {
			if r.current.Store(n); r.notice.Load() {
				n.Notice()
			}
			r.opts.Log.Info("node started", "node_id", n.ID())
			return nil
		}
		if !errors.Is(err, syscall.EADDRINUSE) || attempt == maxBindAttempts {
			return err
		}
		_ = retry.Sleep(ctx, bindRetryDelay) // the loop checks ctx
	}
	return ctx.Err()
}

// ID is the id of the present node, "" between two nodes.
func (r *Restarter) ID() string {
	if n := r.current.Load(); n != nil {
		return n.ID()
	}
	return ""
}

// Failed returns a channel that yields the reason why the caller must call Stop.
func (r *Restarter) Failed() <-chan error { return r.failed }

// Notice is Node.Notice for the present node and all later ones.
func (r *Restarter) Notice() {
	r.notice.Store(true)
	if n := r.current.Load(); n != nil {
		n.Notice()
	}
}

// CheckQuorum is Node.CheckQuorum for the present node.
func (r *Restarter) CheckQuorum(ctx context.Context) error {
	if n := r.current.Load(); n != nil {
		return n.CheckQuorum(ctx)
	}
	return nil
}

// DeferStop is Node.DeferStop for the present node.
func (r *Restarter) DeferStop() bool {
	n := r.current.Load()
	return n != nil && n.DeferStop()
}

// Stop ends the present node, and removes the PID file. It must be called once.
func (r *Restarter) Stop() (err error) {
	r.cancel()
	<-r.ended
	if n := r.current.Load(); n != nil {
		err = n.Stop()
	}
	return errors.Join(err, r.files.Cleanup(true))
}
