// local.go has the order of the steps on this host, and those that found the service.

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"concordat/node/attest/platform"
	"concordat/node/tools/enclave/image"
	"concordat/node/tools/enclave/tamper"
	"concordat/node/tools/govern/founding"
)

// Names in the temporary folder.
const (
	member       = "alice"
	firstMachine = "first"
)

// The claims that a check from outside names too.
const (
	claimImage     = "the image is fit to be checked"
	claimRegisters = "each register has its predicted value"
	claimEvidence  = "the processor's evidence verifies, and has the predicted measurement"
	claimJoin      = "a second machine joins"
	claimWrite     = "a write is committed, and its receipt verifies"
	claimRecovery  = "after a power cut the service comes back"
	claimClock     = "the machine's clock"
	claimSpeed     = "writes per second"
	claimPowerOff  = "a request to power off stops the node in order"
	claimSealed    = "sealed data does not open under another image"
	claimBoots     = "the boots that must fail"
)

// service is the state of the steps that found and try one service.
type service struct {
	*check
	at            ports // of the first machine
	first, second *machine
	secondID      string
	otherImage    tamper.Boot
}

func (c *check) runLocal(ctx context.Context) {
	s := &service{check: c}
	held := c.runSteps(ctx, []step{{claimImage, s.makePlan}})
	if !held {
		return
	}
	if c.runSteps(ctx, s.steps()) {
		s.checkSealedData(ctx)
		c.checkBoots(ctx)
	} else {
		c.add(Step{NotChecked, claimSealed, afterFailure})
		c.add(Step{NotChecked, claimBoots, afterFailure})
	}
	c.runStep(ctx, step{claimConsole, s.noteConsole})
}

func (s *service) steps() []step {
	kernel := step{"the kernel starts, without ACPI's interpreter", s.bootUntil(logACPI + "off")}
	if s.Manifest.For == image.Azure {
		kernel = step{"the kernel starts", s.bootUntil(logACPI)}
	}
	evidence := claimEvidence
	if !s.plan.Confidential {
		evidence = "the node's virtual evidence, which proves nothing, names the image's program"
	}
	recovery := step{claimRecovery + " by itself, with the write", s.recoverBySeal}
	if !s.code.CanSeal() {
		recovery = step{claimRecovery + " by the member's share, with the write", s.recoverByShare}
	}
	steps := []step{
		{"the data disk is written", s.writeFirstDisk},
		kernel,
		{"the node gives up the means to make evidence", s.firstLogs(logNoEvidence)},
		{"the node starts", s.firstLogs(logStarted)},
		{claimRegisters, s.checkFirstRegisters},
		{evidence, s.open},
		{claimJoin, s.joinSecond},
		{claimWrite, s.writeWithReceipt},
	}
	if !s.Isolated {
		steps = append(steps, step{"the second machine leaves", s.removeSecond})
	}
	steps = append(steps, step{"all is well", s.awaitWell}, step{claimClock, s.noteClock}, recovery,
		step{claimSpeed, s.measureWrites})
	if s.sealsInHardware() {
		steps = append(steps, step{"the member lists another image", s.listOtherImage})
	}
	return append(steps, step{claimPowerOff, s.powerOffFirst})
}

// makePlan asks `image run` how it would start the image. That also validates the manifest.
func (s *service) makePlan(ctx context.Context) (err error) {
	defer s.recordHost(ctx)
	if err := checkFree(s.Port); err != nil {
		return fmt.Errorf("%w: name another --port", err)
	}
	s.at, err = s.takePorts()
	if err != nil {
		return err
	}
	args := s.runArgs(s.genuineBoot(firstMachine), s.at, "--dry-run", "--output", "json")
	if err := s.query(ctx, &s.plan, args...); err != nil {
		return err
	}
	s.report.Confidential = s.plan.Confidential
	s.code, err = listedCode(s.Manifest, s.plan.Confidential, s.Allow)
	return err
}

// listedCode returns what members list for an image.
func listedCode(m *image.Manifest, confidential bool, allow []string) (founding.Code, error) {
	code := founding.Code{Flaws: allow}
	switch {
	case m.For == image.SNP && !m.HasOwnFirmware():
		return code, errors.New("its firmware lets the host start other code: build the image again, with this version")
	case !confidential:
		code.Platform, code.HostData = platform.Virtual, m.Inputs["program"]
	case m.For == image.Azure:
		code.Platform, code.HostData = platform.AzureSNP, m.HostData
	case m.For == image.SNP:
		code.Platform, code.Measurement = platform.SNP, m.Measurement
	default:
		code.Platform, code.Measurement = platform.TDX, m.Measurement
	}
	if code.Measurement == "" && code.HostData == "" {
		return code, errors.New("its manifest predicts no measurement: build the image again, with this version")
	}
	if code.Platform == platform.SNP {
		code.HostData = strings.Repeat("0", 64)
	}
	return code, nil
}

// writeFounder writes the disk of a node that founds a service of one member.
func (c *check) writeFounder(ctx context.Context, name, dir string, at ports) error {
	args := slices.Concat(words("init service", founding.CardFile(name)), c.addressFlags(at),
		listFlag("--allow", c.Allow), []string{"--platform", string(c.code.Platform)})
	if c.code.Measurement != "" {
		args = append(args, "--measurement", c.code.Measurement)
	}
	if c.code.HostData != "" {
		args = append(args, "--host-data", c.code.HostData)
	}
	if err := c.run(ctx, name, args); err != nil {
		return err
	}
	if err := c.certifyGateway(name); err != nil {
		return err
	}
	return c.writeDisk(ctx, name, dir)
}

func (s *service) writeFirstDisk(ctx context.Context) error {
	// A user's certificate from after the boot would not be valid yet by a clock that falls behind.
	err := s.run(ctx, member, words("init member", member), words("keygen --name dave"))
	if err != nil {
		return err
	}
	return s.writeFounder(ctx, member, firstMachine, s.at)
}

func (s *service) bootUntil(text string) func(context.Context) error {
	return func(ctx context.Context) (err error) {
		s.first, err = s.boot(ctx, s.genuineBoot(firstMachine), firstMachine, s.at)
		if err != nil {
			return err
		}
		return s.first.awaitText(ctx, text)
	}
}

func (s *service) firstLogs(text string) func(context.Context) error {
	return func(ctx context.Context) error { return s.first.awaitText(ctx, text) }
}

// checkFirstRegisters comes before the verification, which could only say that their digest is
// wrong.
func (s *service) checkFirstRegisters(ctx context.Context) error {
	e, err := s.awaitEvidence(ctx, firstMachine, s.first)
	if err != nil {
		return err
	}
	if !s.plan.Confidential {
		return notChecked("an emulated machine has none")
	}
	return s.checkRegisters(e)
}

// open verifies the evidence as every member does, and starts the member's follower.
func (s *service) open(ctx context.Context) error {
	err := s.run(ctx, member, words("join", founding.InvitationFile, "--wait", "--yes"))
	if err != nil {
		return err
	}
	_, err = s.start("follower", member, words("follow"))
	return err
}

func (s *service) awaitWell(ctx context.Context) error {
	return s.run(ctx, member, words("status --wait --timeout", s.Timeout.String()))
}

func (s *service) noteClock(context.Context) error {
	s.report.Clock = estimateClock(s.first.log.clockReadings())
	if s.report.Clock == nil {
		return notChecked("its log has too few times")
	}
	return notef("%s", s.report.Clock)
}

func (s *service) powerOffFirst(ctx context.Context) error { return s.first.powerOff(ctx) }
