// Package disk gives a process a disk that a test can slow down, fill and break while the process
// runs. It needs no privilege and no hook in the program under test. The process starts under a
// seccomp filter that passes its fsync, fdatasync and pwrite calls to this supervisor
// (seccomp_unotify(2)). The supervisor lets each call continue, delays it, or answers with the
// error that the kernel would give.
//
// A node writes its ledger only with pwrite, and its sockets with write, so that only the disk is
// affected.
package disk

import (
	"errors"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// ErrUnsupported: this system has no seccomp notifications.
var ErrUnsupported = errors.New("this system cannot supervise the system calls of a process (seccomp user notification)")

// Disk is the disk of one process.
type Disk struct {
	mu       sync.Mutex // guards delay and the errors
	delay    time.Duration
	writeErr syscall.Errno // the error of a write; 0 is none
	syncErr  syscall.Errno

	slowed, refused atomic.Int64
	listener        int
	done            chan struct{}
	once            sync.Once
	served          sync.WaitGroup
}

// Slow makes each fsync take this much longer. 0 ends that.
func (d *Disk) Slow(by time.Duration) { d.updateLocked(func() { d.delay = by }) }

// Fill makes writes fail as on a full disk.
func (d *Disk) Fill() { d.updateLocked(func() { d.writeErr = syscall.ENOSPC }) }

// Break makes fsync fail as on a broken disk.
func (d *Disk) Break() { d.updateLocked(func() { d.syncErr = syscall.EIO }) }

// Repair ends all faults of the disk.
func (d *Disk) Repair() { d.updateLocked(func() { d.delay, d.writeErr, d.syncErr = 0, 0, 0 }) }

func (d *Disk) updateLocked(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

// Slowed and Refused return the numbers of delayed and of refused calls.
func (d *Disk) Slowed() int64  { return d.slowed.Load() }
func (d *Disk) Refused() int64 { return d.refused.Load() }

// Main never returns in a launcher, and does nothing elsewhere. A program that calls Start must
// call Main first, because it is its own launcher.
func Main() { launcherMain() }

// Start starts the command as cmd.Start does, on a supervised disk.
func Start(cmd *exec.Cmd) (*Disk, error) { return startSupervised(cmd) }
