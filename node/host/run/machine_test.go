package run

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"concordat/node"
	"concordat/node/attest/device"
	"concordat/node/attest/platform"
	"concordat/node/cluster/boot"
	"concordat/node/host/config"
	"concordat/node/host/machine"
	"concordat/tests/fixture"
)

func TestTheNodeOfAnImageIsVirtualOnlyByNameAndStaysInItsFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	p := Process{Devices: &platform.Devices{
		TSM:     func() (device.Files, error) { return nil, os.ErrNotExist },
		Guest:   func() (device.Processor, error) { return nil, os.ErrNotExist },
		Enclave: device.OpenSGX,
	}}
	var c config.Node
	fixture.Fails(t, p.checkMachineConfig(&c), errNotConfidential)
	c.Attestation.Platform, c.Ledger.Directory = "Virtual", "ledger"
	fixture.Check(t, p.checkMachineConfig(&c))
	c.Attestation.VirtualSealingKey = "/init"
	fixture.Fails(t, p.checkMachineConfig(&c), "leads out of the node's folder")
}

func TestANodeThatNeedsNewKeysAsksForARestart(t *testing.T) {
	dir, other := t.TempDir(), errors.New("another cause")
	fixture.Equal(t, requestRestart(dir, other), other)
	fixture.Check(t, requestRestart(dir, nil))
	setback := boot.Setback{Failure: "a test"}
	cause := fmt.Errorf("wrapped: %w", &node.RestartError{Setback: setback, Cause: other})
	fixture.Equal(t, exitCode(errors.Join(requestRestart(dir, cause))), machine.ExitRestart)
	fixture.Returns(machine.TakeSetback(dir))(t, setback)
}
