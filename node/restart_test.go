package node

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"concordat/governance/constitution"
	"concordat/ledger/keys"
	"concordat/node/attest/virtual"
	"concordat/node/cluster/boot"
	"concordat/node/host/config"
	"concordat/node/host/outputs"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/fixture/ports"
)

// countOwnGoroutines counts the goroutines that code of this module started.
func countOwnGoroutines() (n int) {
	stacks := make([]byte, 4<<20)
	for stack := range strings.SplitSeq(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
		if strings.Contains(stack, "created by concordat/") {
			n++
		}
	}
	return n
}

// startAutoNode starts a node with founding members. It has the join target that target makes of
// its own address.
func startAutoNode(t *testing.T, dir string, log *slog.Logger,
	target func(string) string) *Restarter {
	own := ports.Address(t)
	fixture.Tree(t, dir, map[string]string{
		"c.js": constitution.Default(), "m.pem": string(pki.Service(t, keys.ValidForDays(time.Now(), 1)).PEM),
	})
	c, _, err := config.Read(fmt.Appendf(nil, `{"network":{"node_to_node_interface":{"bind_address":%q},
"rpc_interfaces":{"main":{"bind_address":%q}}},"command":{"type":"Auto","join":{"target_rpc_address":%q},
"start":{"constitution_files":["c.js"],"members":[{"certificate_file":"m.pem"}]}}}`,
		ports.Address(t), own, target(own)))
	fixture.Check(t, err)
	return fixture.Must(StartAuto(Options{
		Config: c, Dir: dir, Platform: fixture.Must(virtual.New(strings.NewReader("code")))(t),
		Log: log, Now: time.Now, Random: rand.Reader,
	}))(t)
}

func TestANodeThatJoinsSaysThatItsFoundingMembersHaveNoEffect(t *testing.T) {
	for joins, target := range map[bool]func(string) string{
		true:  func(string) string { return ports.Address(t) },
		false: func(own string) string { return own },
	} {
		var log fixture.Log
		fixture.Check(t, startAutoNode(t, t.TempDir(), log.Logger(), target).Stop())
		fixture.Equal(t, strings.Contains(log.String(), `no effect" key=command.start`), joins)
	}
}

func TestARestartKeepsThePIDFileAndLeavesNothingBehind(t *testing.T) {
	dir := t.TempDir()
	before := countOwnGoroutines()
	r := startAutoNode(t, dir, fixture.Quiet, func(string) string { return "" })
	founder := r.current.Load()
	fixture.Eventually(t, "the service is founded", founder.certificates.endorsed.Load)

	r.Notice()
	founder.reportFatal(&boot.GaveUpError{Reason: "a test"})
	fixture.Eventually(t, "another node waits", func() bool {
		n := r.current.Load()
		return n != nil && n.ID() != founder.ID() && n.stopNotice.Load() &&
			strings.Contains(n.boot.Answer().WaitingFor, "never opened")
	})
	pid := filepath.Join(dir, "node.pid")
	fixture.Fails(t, outputs.CheckPIDFileFree(pid), "runs and has the PID file")

	fixture.Check(t, r.Stop())
	fixture.Check(t, outputs.CheckPIDFileFree(pid))
	fixture.Eventually(t, "all goroutines end", func() bool { return countOwnGoroutines() <= before })
}
