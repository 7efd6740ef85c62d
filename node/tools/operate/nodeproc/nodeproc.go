// Package nodeproc runs a node as a child process, in a folder that has its configuration and its
// log. The sandbox, the rehearsal of a recovery and the test harnesses start their nodes with it.
package nodeproc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"concordat/ledger/base/textfile"
)

// Files in a node's folder.
const (
	ConfigFile = "config.json"
	LogFile    = "node.log"
	// AddressesFile is there if the configuration names it in output_files.rpc_addresses_file.
	AddressesFile = "rpc_addresses.json"
)

// Command returns the command that runs a node with the ConfigFile of its folder.
func Command(binary string) *exec.Cmd {
	return exec.Command(binary, "node", "--config", ConfigFile)
}

// Process is the process of a node. Set its fields and call Start. After that any goroutine may use
// it, and the fields must not change.
type Process struct {
	Cmd *exec.Cmd
	// Log gets the node's output. If it is nil, LogFile does.
	Log io.Writer
	// StartCmd is called in place of Cmd.Start, if it is set.
	StartCmd func() error

	exited chan struct{} // closed when the process has ended; err is set before
	err    error
}

// New returns a process that will run cmd in dir.
func New(cmd *exec.Cmd, dir string) *Process {
	cmd.Dir = dir
	return &Process{Cmd: cmd, exited: make(chan struct{})}
}

// Start starts the process.
func (p *Process) Start() error {
	log := p.Log
	if log == nil {
		file, err := os.Create(p.LogPath())
		if err != nil {
			return err
		}
		defer file.Close() // the process has its own copy
		log = file
	}
	p.Cmd.Stdout, p.Cmd.Stderr = log, log
	start := p.Cmd.Start
	if p.StartCmd != nil {
		start = p.StartCmd
	}
	if err := start(); err != nil {
		return fmt.Errorf("starting the node: %w", err)
	}
	go func() { // ends with the process
		p.err = p.Cmd.Wait()
		close(p.exited)
	}()
	return nil
}

// PID returns the process id.
func (p *Process) PID() int { return p.Cmd.Process.Pid }

// Exited returns a channel that is closed when the process has ended.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Alive reports whether the process runs.
func (p *Process) Alive() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Err returns how the process ended. Call it only after that.
func (p *Process) Err() error { return p.err }

// Signal sends a signal to the process.
func (p *Process) Signal(s os.Signal) error { return p.Cmd.Process.Signal(s) }

// Kill ends the process at once, and waits until it has ended.
func (p *Process) Kill() {
	_ = p.Cmd.Process.Kill() // it may have ended already
	<-p.exited
}

// WaitExit waits at most timeout for the process to end, and reports whether it has.
func (p *Process) WaitExit(timeout time.Duration) bool {
	select {
	case <-p.exited:
	case <-time.After(timeout):
	}
	return !p.Alive()
}

// ErrExited means that the process ended before the condition of Poll held.
var ErrExited = errors.New("the node exited")

// Poll calls done at an interval, until it returns true or an error. It returns ErrExited if the
// process ends first, and ctx.Err() if ctx does.
func (p *Process) Poll(ctx context.Context, interval time.Duration,
	done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-p.exited:
			return ErrExited
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(interval):
		}
	}
}

// LogPath returns the path of the node's LogFile.
func (p *Process) LogPath() string { return filepath.Join(p.Cmd.Dir, LogFile) }

// LastLogLine returns the last line of LogFile, which usually says why a node ended.
func (p *Process) LastLogLine() (string, error) { return textfile.LastLine(p.LogPath()) }

// ReadAddresses returns the addresses at which the node of a folder serves clients, by interface.
// It fails until the node has written them.
func ReadAddresses(dir string) (map[string]string, error) {
	text, err := textfile.ReadBounded(filepath.Join(dir, AddressesFile), textfile.MaxTextSize)
	if err != nil {
		return nil, err
	}
	var addresses map[string]string
	if err := json.Unmarshal(text, &addresses); err != nil {
		return nil, err
	}
	return addresses, nil
}

// ReadAddress returns the address of one interface, as ReadAddresses finds it.
func ReadAddress(dir, rpcInterface string) (string, error) {
	addresses, err := ReadAddresses(dir)
	if err == nil && addresses[rpcInterface] == "" {
		err = errors.New("the interface has no address")
	}
	return addresses[rpcInterface], err
}
