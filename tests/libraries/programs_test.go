//go:build integration

package libraries

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/fixture/watchdog"
	"concordat/tests/service"
)

// config is the JSON file that a program gets as its last argument.
type config struct {
	Name   string   `json:"name"`
	Policy string   `json:"policy"`
	URLs   []string `json:"urls"`
	CA     string   `json:"ca"`
	Cert   string   `json:"cert"`
	Key    string   `json:"key"`
	Token  string   `json:"token"`
	// Target is the path and query of a transfer.
	Target string `json:"target"`
	// Origin is where the browser's program serves its page.
	Origin string `json:"origin"`
	Out    string `json:"out"`
}

// program transfers 1 again and again, until the file stop is in its folder out. It verifies each
// proof, and saves it there as N.proof. Then it repeats its first transfer under the same key, if
// it has kept that, overdraws, and saves refusal.proof. It handles no other error.
type program struct {
	name   string
	policy string // that must admit it
	dir    string
	args   []string
	config config

	out    string
	log    fixture.Log
	exited chan struct{}
	err    error // set before exited is closed
}

func (p *program) start(t *testing.T) {
	c := p.config
	p.out = t.TempDir()
	c.Name, c.Policy, c.Out = p.name, p.policy, p.out
	p.run(t, fixture.Save(t, "config.json", fixture.Encode(t, c)))
}

// run starts the process, which ends with the test at the latest.
func (p *program) run(t *testing.T, more ...string) {
	p.exited = make(chan struct{})
	args := slices.Concat(p.args[1:], more)
	cmd := exec.CommandContext(t.Context(), p.args[0], args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = p.dir, &p.log, &p.log, service.Timeout
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Chromium must end with its parent
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	fixture.Check(t, cmd.Start())
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
	t.Cleanup(func() {
		<-p.exited
		if t.Failed() {
			t.Logf("%s: %v\n%s", p.name, p.err, &p.log)
		}
	})
}

func (p *program) path(name string) string { return filepath.Join(p.out, name) }

func (p *program) proofPath(n int) string { return p.path(fmt.Sprint(n, ".proof")) }

func (p *program) countTransfers() (n int) {
	for exists(p.proofPath(n + 1)) {
		n++
	}
	return n
}

// stepTimeout covers a recovery on a busy machine.
const stepTimeout = 4 * time.Minute

func (p *program) waitExit(t *testing.T) {
	select {
	case <-p.exited:
		fixture.Check(t, p.err, p.name)
	case <-time.After(stepTimeout):
		t.Fatalf("%s does not end", p.name)
	}
}

// waitTransfers waits until each program has made five more transfers.
func waitTransfers(t *testing.T, when string, programs []*program) {
	watchdog.Progress()
	began, deadline := time.Now(), time.After(stepTimeout)
	goals := map[*program]string{}
	for _, p := range programs {
		goals[p] = p.proofPath(p.countTransfers() + 5)
	}
	for p, goal := range goals {
		for !exists(goal) {
			select {
			case <-p.exited:
				t.Fatalf("%s ended %s", p.name, when)
			case <-deadline:
				t.Fatalf("%s makes no transfers %s", p.name, when)
			case <-time.After(20 * time.Millisecond):
			}
		}
	}
	t.Logf("transfers %s took %.1f s", when, time.Since(began).Seconds())
}
