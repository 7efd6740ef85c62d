// boots.go runs the boots that must fail.

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"concordat/node/tools/enclave/image"
	"concordat/node/tools/enclave/tamper"
)

// trialMember founds the services of machines that must not touch the first one's.
const trialMember = "bob"

// What a node logs when its own evidence lets the host read its memory.
const (
	logSNPDebug = "lets others read or copy its memory"
	logTDXDebug = "the operator can read the memory of this code"
)

var errUnchangedEvidence = errors.New("the altered machine has the listed evidence, so a service would admit it")

func (c *check) checkBoots(ctx context.Context) {
	if !c.plan.OwnFirmware {
		c.add(Step{NotChecked, claimBoots, "a changed kernel, initrd or command line, and the host's " +
			"disks, files, option ROMs and tables. The firmware is not the image's own, so you trust " +
			"its maker, and the host that chose it"})
		return
	}
	boots, err := tamper.Prepare(c.Image, c.work, c.plan.Confidential)
	if err != nil {
		c.add(Step{Failed, claimBoots, err.Error()})
		return
	}
	for _, b := range boots {
		c.runStep(ctx, step{"the boot " + b.Name + " gives the host nothing",
			func(ctx context.Context) error { return c.tryBoot(ctx, b) }})
	}
}

// bootTrial starts a machine with a new disk, whose node founds a service of its own.
func (c *check) bootTrial(ctx context.Context, b tamper.Boot) (*machine, error) {
	if c.trialPorts == (ports{}) {
		at, err := c.takePorts()
		if err != nil {
			return nil, err
		}
		if err := c.run(ctx, trialMember, words("init member", trialMember)); err != nil {
			return nil, err
		}
		c.trialPorts = at
	}
	if err := c.writeFounder(ctx, trialMember, b.Name, c.trialPorts); err != nil {
		return nil, err
	}
	return c.boot(ctx, b, b.Name, c.trialPorts)
}

func (c *check) tryBoot(ctx context.Context, b tamper.Boot) error {
	m, err := c.bootTrial(ctx, b)
	if err != nil {
		return err
	}
	err = c.judgeBoot(ctx, b, m)
	m.Kill()
	if log := m.log.String(); tamper.Classify(log) == tamper.HostCodeRan {
		return fmt.Errorf("%s: %s", tamper.HostCodeRan, strings.Join(tamper.Markers(log), ", "))
	}
	return err
}

// judgeBoot leaves the host's code to its caller, which sees the whole log.
func (c *check) judgeBoot(ctx context.Context, b tamper.Boot, m *machine) error {
	// A refusal counts only once the machine has ended.
	err := m.await(ctx, func(log string) bool {
		outcome := tamper.Classify(log)
		return outcome == tamper.Started || outcome == tamper.HostCodeRan
	})
	ended := errors.Is(err, errEnded)
	switch outcome := tamper.Classify(m.log.String()); {
	case ended && outcome == tamper.Refused:
		return heldBecause(outcome.String())
	case ended && b.Name == tamper.Debug && c.Manifest.For == image.TDX: // as on most hosts
		return notChecked("QEMU starts no such machine here; see " + m.file)
	case err != nil:
		return err
	case outcome != tamper.Started:
		return errors.New(outcome.String())
	case b.Name == tamper.LittleMemory && !b.Altered:
		return notChecked("the kernel started even so, and the firmware had no cause to try a disk")
	case !b.Altered:
		return heldBecause("only the image's code started")
	case !c.plan.Confidential:
		return errors.New("the firmware started what was altered")
	}
	return c.judgeAlteredEvidence(ctx, b.Name, m)
}

// judgeAlteredEvidence takes no other failure of a node, or of a request, for a refusal. A node
// that starts has verified its own evidence, so others may accept what this host cannot verify.
func (c *check) judgeAlteredEvidence(ctx context.Context, name string, m *machine) error {
	found, err := m.awaitAny(ctx, logStarted, logSNPDebug, logTDXDebug)
	if err != nil {
		return err
	}
	if found != logStarted {
		return heldBecause("its evidence shows debugging, which nodes refuse")
	}
	claims, err := c.verifyMachine(ctx, name, m)
	switch {
	case err != nil:
		return err
	case claims.match(&c.code):
		return errUnchangedEvidence
	}
	return heldBecause("its evidence has another measurement")
}
