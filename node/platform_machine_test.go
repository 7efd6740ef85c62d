package node

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/governance/constitution"
	"concordat/ledger/keys"
	"concordat/node/attest/virtual"
	"concordat/node/cluster/boot"
	"concordat/node/host/config"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/fixture/ports"
)

func TestAProcessThatClosesEvidenceHasOneNode(t *testing.T) {
	addresses := []any{ports.Address(t), ports.Address(t)}
	dir := fixture.Tree(t, t.TempDir(), map[string]string{
		"c.js": constitution.Default(), "m.pem": string(pki.Service(t, keys.ValidForDays(time.Now(), 1)).PEM),
	})
	c, _, err := config.Read(fmt.Appendf(nil, `{"network":{"node_to_node_interface":{"bind_address":%q},
"rpc_interfaces":{"main":{"bind_address":%q}}},"command":{"type":"Auto",
"start":{"constitution_files":["c.js"],"members":[{"certificate_file":"m.pem"}]}}}`, addresses...))
	fixture.Check(t, err)
	calls, failure := 0, errors.New("it stays open")
	o := Options{
		Config: c, Dir: dir, Platform: fixture.Must(virtual.New(strings.NewReader("code")))(t),
		Log: fixture.Quiet, Now: time.Now, Random: rand.Reader,
		CloseEvidence: func() error { calls++; return failure },
	}
	fixture.Fails(t, fixture.Err(StartAuto(o)), failure)
	fixture.Fails(t, fixture.Err(os.Stat(filepath.Join(dir, c.Ledger.Directory))), os.ErrNotExist)

	failure = nil
	r := fixture.Must(StartAuto(o))(t)
	founder := r.current.Load()
	fixture.Eventually(t, "the service is founded", founder.certificates.endorsed.Load)
	founder.reportFatal(&boot.GaveUpError{Reason: "a test"})
	if _, ok := errors.AsType[*RestartError](<-r.Failed()); !ok {
		t.Error("it asks for no restart")
	}
	fixture.Check(t, r.Stop())
	fixture.Equal(t, calls, 2)
}
