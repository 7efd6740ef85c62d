package node

import (
	"crypto/rand"
	"fmt"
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

func TestARestartKeepsThePIDFileAndLeavesNothingBehind(t *testing.T) {
	addresses := []any{ports.Address(t), ports.Address(t)}
	dir := fixture.Tree(t, t.TempDir(), map[string]string{
		"c.js": constitution.Default(), "m.pem": string(pki.Service(t, keys.ValidForDays(time.Now(), 1)).PEM),
	})
	c, _, err := config.Read(fmt.Appendf(nil, `{"network":{"node_to_node_interface":{"bind_address":%q},
"rpc_interfaces":{"main":{"bind_address":%q}}},"command":{"type":"Auto",
"start":{"constitution_files":["c.js"],"members":[{"certificate_file":"m.pem"}]}}}`, addresses...))
	fixture.Check(t, err)
	before := countOwnGoroutines()
	r := fixture.Must(StartAuto(Options{
		Config: c, Dir: dir, Platform: fixture.Must(virtual.New(strings.NewReader("code")))(t),
		Log: fixture.Quiet, Now: time.Now, Random: rand.Reader,
	}))(t)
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
