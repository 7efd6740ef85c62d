// node.go runs the node once. The command may be a wrapper, such as `ego run`, whose child is the
// node and takes long to load. So its whole process group is supervised.

package supervise

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"time"

	"concordat/ledger/base/retry"
	"concordat/node/attest/platform"
	"concordat/node/client"
	"concordat/node/host/outputs"
	"concordat/node/tools/operate/nodeproc"
)

const (
	pollInterval = 50 * time.Millisecond
	// probeInterval is how often the address of a loading node is asked, and for how long.
	probeInterval = 2 * time.Second
	// pipeTimeout ends the wait for the output of a process whose children outlive it.
	pipeTimeout = time.Second
	// killTimeout is how long the system may take to free the memory of a killed node.
	killTimeout = 30 * time.Second
)

// nodeRun is one start of the node's command.
type nodeRun struct {
	*Site
	cmd    *exec.Cmd
	exited chan struct{} // closed when the first process of the group has ended
	// ownsPIDFile and ownsAddress are set if these were free before the start. Only then do they
	// tell about this node.
	ownsPIDFile, ownsAddress bool
	// pid is the node's PID file, once it was seen. Its lock outlasts its removal.
	pid *os.File
	// relay is nil if the command is this program.
	relay *relay
}

// runNodeOnce is the node's child.run.
func (s *Site) runNodeOnce(ctx context.Context) (e exit, err error) {
	n := &nodeRun{Site: s, exited: make(chan struct{})}
	if s.nodeLine[0] != thisProgram {
		if n.relay, err = startRelay(s.o.Log); err != nil {
			return e, err
		}
		defer func() { e.lacksReason = !n.relay.finish() }()
	}
	if err := n.start(ctx); err != nil {
		return e, err
	}
	defer n.guardGroup()()
	running, end := context.WithCancel(ctx)
	go func() {
		_ = n.cmd.Wait() // the state tells more
		close(n.exited)
		end()
	}()
	var loaded time.Time
	if n.awaitLoad(running) {
		loaded = time.Now()
		s.rememberLine()
	}
	<-running.Done()
	e.wasKilled = ctx.Err() != nil && !n.stop()
	e.survives = !n.killGroup()
	if n.hasExited() {
		e.state = n.cmd.ProcessState
	}
	if !loaded.IsZero() {
		e.uptime = time.Since(loaded)
	}
	_ = n.pid.Close() // only read, or nil
	return e, nil
}

func (n *nodeRun) start(ctx context.Context) (err error) {
	n.ownsPIDFile, n.ownsAddress = n.removeStalePIDFile(), !n.probeAddress(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	n.cmd, err = n.newCommand(context.WithoutCancel(ctx), n.nodeLine)
	if err != nil {
		return err
	}
	if n.relay != nil {
		n.cmd.Stdout, n.cmd.Stderr = n.relay.input, n.relay.input
	}
	nodeproc.SetOwnGroup(n.cmd) // the terminal's signals would kill an enclave
	n.cmd.WaitDelay = pipeTimeout
	if err := n.cmd.Start(); err != nil {
		return err
	}
	n.say("the node runs as process %d", n.cmd.Process.Pid)
	return nil
}

// guardGroup has a wrapper's children killed with this process, until release is called.
func (n *nodeRun) guardGroup() (release func()) {
	if n.nodeLine[0] == thisProgram {
		return func() {}
	}
	release, err := nodeproc.GuardGroup(n.cmd.Process)
	if err != nil {
		n.say("if this command is killed, children of the node's command may stay: %v", err)
		return func() {}
	}
	return release
}

// removeStalePIDFile removes what a dead node has left, and reports whether the path is free.
func (n *nodeRun) removeStalePIDFile() bool {
	if n.pidFile == "" || outputs.CheckPIDFileFree(n.pidFile) != nil {
		return false // the node will say what is wrong
	}
	err := os.Remove(n.pidFile)
	return err == nil || errors.Is(err, fs.ErrNotExist)
}

// findPIDFile reports whether this node has written its PID file.
func (n *nodeRun) findPIDFile() bool {
	if n.pid == nil && n.ownsPIDFile {
		n.pid, _ = os.Open(n.pidFile) // nil until it is there
	}
	return n.pid != nil
}

// probeAddress reports whether a node answers at the folder's address. A connection alone would not
// tell: QEMU accepts those for a machine that still boots.
func (n *nodeRun) probeAddress(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, probeInterval)
	defer cancel()
	return n.nodeURL != "" &&
		client.GetUnverifiedJSON(ctx, n.nodeURL, "/node/version", new(struct{})) == nil
}

// awaitLoad reports whether the node has loaded before the context ended. One in a machine or a
// container has its PID file elsewhere, so its address counts too.
func (n *nodeRun) awaitLoad(ctx context.Context) bool {
	began := time.Now()
	for probed := began; !n.findPIDFile() && time.Since(began) < n.loadTimeout; {
		if retry.Sleep(ctx, pollInterval) != nil {
			return n.findPIDFile()
		}
		if n.ownsAddress && time.Since(probed) >= probeInterval {
			if n.probeAddress(ctx) {
				break
			}
			probed = time.Now()
		}
	}
	return true
}

// stop asks the node to stop, and reports whether it did in time. One that still loads may miss
// the request. So it is asked again once it has loaded, and its time begins anew.
func (n *nodeRun) stop() bool {
	if !n.findPIDFile() {
		n.requestStop()
		if !poll(n.stopTimeout, func() bool { return n.hasStopped() || n.findPIDFile() }) {
			return false
		}
	}
	if !n.hasStopped() {
		n.requestStop()
	}
	return poll(n.stopTimeout, n.hasStopped)
}

// requestStop removes the PID file of an enclave, which a signal would kill. All else gets SIGINT,
// as from a terminal: a node may be configured to ignore its first SIGTERM.
func (n *nodeRun) requestStop() {
	isEnclave := n.platform == platform.SGX || n.nodeLine.Names("ego")
	if n.pid == nil || !isEnclave || os.Remove(n.pidFile) != nil {
		_ = nodeproc.InterruptGroup(n.cmd.Process) // it may just have ended
	}
}

// hasStopped reports whether both the command and the node have ended. A wrapper may end while its
// node still hands the lead over.
func (n *nodeRun) hasStopped() bool {
	if n.pid != nil {
		return n.hasExited() && outputs.TryLock(n.pid)
	}
	return n.hasExited() && !nodeproc.GroupRuns(n.cmd.Process)
}

// killGroup ends what is left, and reports whether the node is gone then.
func (n *nodeRun) killGroup() bool {
	_ = nodeproc.KillGroup(n.cmd.Process) // mostly nothing is left
	return poll(killTimeout, func() bool {
		return n.hasStopped() && !nodeproc.GroupRuns(n.cmd.Process)
	})
}

func (n *nodeRun) hasExited() bool {
	select {
	case <-n.exited:
		return true
	default:
		return false
	}
}

// poll reports whether a condition came to hold in time.
func poll(timeout time.Duration, holds func() bool) bool {
	for began := time.Now(); !holds(); time.Sleep(pollInterval) {
		if time.Since(began) >= timeout {
			return false
		}
	}
	return true
}
