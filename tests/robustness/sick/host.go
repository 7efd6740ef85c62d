// Package sick gives each server a host that can fall ill while the server stays alive: its disks
// freeze or slow down, its log is not read, its link loses large packets or gets thin, and its
// processor starves. The faults are the kernel's own, so any program can run there. That needs
// Linux and root. tests/robustness checks what a service does then, and tests/bench compares it
// with etcd.
//
// A host has only loop devices, control groups and a network namespace of its own. They are thawed
// and removed however this process ends.
package sick

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"concordat/tests/wan"
)

// ErrUnsupported means that this machine or user cannot make hosts.
var ErrUnsupported = errors.New("hosts that fall ill need Linux, root, loop devices, mkfs.ext4, " +
	"fsfreeze, and control groups for processors and disks")

// NearLink joins hosts that stand in one town. TCP goes on at the old rate for a while after a link
// got thin. From a higher rate it would lose so much that heartbeats fail too.
var NearLink = wan.Link{Mbit: 100, RoundTrip: 2 * time.Millisecond}

// Host is the machine of one server. One goroutine calls its methods.
type Host struct {
	Site *wan.Site

	link            wan.Link // while the host is well
	ledger, state   *volume
	processor, disk *controlGroup
	log             *logPipe
	// closers end the parts that were made.
	closers []func() error
}

// Hosts are the machines of one service.
type Hosts []*Host

// NewHosts makes so many hosts, each with a folder below dir. The folder has the log, and the
// images of the disks.
func NewHosts(n *wan.Net, link wan.Link, dir string, count int) (hosts Hosts, err error) {
	for i := range count {
		h := &Host{link: link}
		hosts = append(hosts, h)
		if err := h.open(n, filepath.Join(dir, fmt.Sprint("host", i))); err != nil {
			return nil, errors.Join(err, hosts.Close())
		}
	}
	return hosts, nil
}

func (h *Host) open(n *wan.Net, dir string) (err error) {
	if h.Site, err = n.Add(h.link); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if h.log, err = newLogPipe(filepath.Join(dir, "log")); err != nil {
		return err
	}
	h.closers = append(h.closers, h.log.close)
	for name, v := range map[string]**volume{"ledger": &h.ledger, "state": &h.state} {
		if *v, err = newVolume(filepath.Join(dir, name)); err != nil {
			return err
		}
		h.closers = append(h.closers, (*v).close)
	}
	if h.processor, h.disk, err = newControlGroups(controlGroupRoot); err != nil {
		return err
	}
	h.closers = append(h.closers, h.processor.close)
	if h.disk != h.processor {
		h.closers = append(h.closers, h.disk.close)
	}
	return nil
}

// LedgerDir returns an empty folder on the disk for the ledger, or for a write-ahead log.
func (h *Host) LedgerDir() string { return h.ledger.dataDir() }

// StateDir returns an empty folder on the other disk.
func (h *Host) StateDir() string { return h.state.dataDir() }

// Start starts the host's server, and sends its output to the host's log. The process ends with
// this one at the latest.
func (h *Host) Start(cmd *exec.Cmd) error {
	cmd.Stdout, cmd.Stderr = h.log.writer, h.log.writer
	if err := h.Site.Start(cmd); err != nil {
		return err
	}
	if err := errors.Join(h.processor.add(cmd.Process), h.disk.add(cmd.Process)); err != nil {
		_ = cmd.Process.Kill() // it may have ended
		return errors.Join(err, cmd.Wait())
	}
	return nil
}

// Close kills the servers that still run, and removes all but the hosts' folders.
func (hosts Hosts) Close() error {
	// A server ends only after a thaw, and a log only after its server. So all parts end at once.
	results := make(chan error)
	var errs []error
	for _, h := range hosts {
		for _, closePart := range h.closers {
			errs = append(errs, nil)
			go func() { results <- closePart() }()
		}
		h.closers = nil
	}
	for i := range errs {
		errs[i] = <-results
	}
	return errors.Join(errs...)
}
