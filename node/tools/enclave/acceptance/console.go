// console.go has the last boot, whose kernel says what the image's own keeps to itself.

package acceptance

import (
	"context"
	"errors"
	"os"

	"concordat/node/tools/enclave/tamper"
)

const (
	claimConsole = "a last boot with a console, under a measurement that no service lists"
	// blankDiskBytes is the size of that boot's disk. It has no node, so the log can show no key.
	blankDiskBytes = 1 << 20
)

// noteConsole decides nothing, since what it boots is not the image.
func (s *service) noteConsole(ctx context.Context) error {
	m, err := s.bootWithConsole(ctx)
	if err != nil {
		return notef("it was not started: %v", err)
	}
	if err := m.awaitText(ctx, logACPI); err != nil {
		return notef("it did not come up: %v", err)
	}
	return notef("the kernel started the first process; see %s", m.file)
}

func (s *service) bootWithConsole(ctx context.Context) (*machine, error) {
	if !s.plan.OwnFirmware {
		return nil, errors.New("the firmware is not the image's own, and takes the command line from the boot disk")
	}
	for _, p := range s.processes { // a failed step leaves its machines running
		p.Kill()
	}
	b, err := tamper.WithConsole(s.Image, s.work)
	if err != nil {
		return nil, err
	}
	if err := os.Mkdir(s.path(b.Name), 0o700); err != nil {
		return nil, err
	}
	blank := make([]byte, blankDiskBytes)
	if err := os.WriteFile(s.path(b.Name, diskFile), blank, 0o600); err != nil {
		return nil, err
	}
	return s.boot(ctx, b, b.Name, s.at)
}
