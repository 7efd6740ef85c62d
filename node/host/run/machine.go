// machine.go has what differs for the node of a machine image.

package run

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"concordat/node"
	"concordat/node/attest/platform"
	"concordat/node/host/config"
	"concordat/node/host/machine"
)

var errNotConfidential = errors.New("this machine is not confidential: start it with SEV-SNP or TDX; or set attestation.platform to Virtual, which protects nothing")

// checkMachineConfig keeps the node of an image in its folder on every platform, and lets it be
// virtual only by name.
func (p *Process) checkMachineConfig(c *config.Node) error {
	if c.Attestation.Platform == "" {
		detect := platform.Options{Devices: p.platformDevices()}
		if kind, err := detect.DetectKind(); err == nil && kind == platform.Virtual {
			return errNotConfidential
		}
	}
	return config.Folder(".").Confine(c)
}

// addMachineOptions makes the node of an image the only one of this boot.
func addMachineOptions(o *node.Options) (err error) {
	if !machine.IsNode() {
		return nil
	}
	o.CloseEvidence = func() error { return closeEvidence(o.Log) }
	o.Setback, err = machine.TakeSetback(o.Dir)
	return err
}

func closeEvidence(log *slog.Logger) error {
	closed, err := machine.CloseEvidence()
	if err == nil {
		log.Info("this boot makes no more evidence", "closed", strings.Join(closed, ","))
	}
	return err
}

// requestRestart leaves the setback of a node that needs new evidence for the next boot, and gives
// its error the exit code for that. Other errors stay as they are.
func requestRestart(dir string, cause error) error {
	restart, ok := errors.AsType[*node.RestartError](cause)
	if !ok {
		return cause
	}
	if err := machine.StoreSetback(dir, restart.Setback); err != nil {
		return fmt.Errorf("%w; %w", cause, err)
	}
	return &ExitError{machine.ExitRestart, cause}
}
