// recovery.go cuts the power, and tries the sealed data: under the image, and where it must stay
// closed.

package acceptance

import (
	"context"
	"errors"
	"strings"

	"concordat/node/tools/enclave/tamper"
)

// Parts of a node's log.
const (
	logSealed      = "the newest ledger secret is sealed for this machine"
	logNotUnsealed = "the sealed ledger secret cannot be used"
	logOtherKey    = "it was sealed by other code, on another machine"
	logCannotSeal  = "this platform cannot seal"
	logNotListed   = "its ledger does not list its code"
)

func (s *service) cutPower(ctx context.Context) (err error) {
	s.first.Kill()
	s.first, err = s.boot(ctx, s.genuineBoot("after-power-cut"), firstMachine, s.at)
	if err != nil {
		return err
	}
	return s.first.awaitText(ctx, logStarted)
}

func hasSealedNewest(log string) bool {
	return strings.LastIndex(log, logSealed) > strings.LastIndex(log, logRekeyed)
}

func (s *service) recoverBySeal(ctx context.Context) error {
	if err := s.first.await(ctx, hasSealedNewest); err != nil {
		return err
	}
	if err := s.cutPower(ctx); err != nil {
		return err
	}
	found, err := s.first.awaitAny(ctx, logOpen, logNotUnsealed)
	if err != nil {
		return err
	}
	if found != logOpen {
		return s.first.explain(errors.New("the node cannot open what it sealed"))
	}
	return s.checkRecovered(ctx)
}

func (s *service) recoverByShare(ctx context.Context) error {
	if err := s.cutPower(ctx); err != nil {
		return err
	}
	if err := s.run(ctx, member, words("recover approve --yes --accept SilentNodes")); err != nil {
		return err
	}
	return s.checkRecovered(ctx)
}

func (s *service) sealsInHardware() bool { return s.plan.Confidential && s.code.CanSeal() }

// listOtherImage learns the measurement of another image, and votes for it. A node whose code is
// not listed does not even try to unseal, which would show nothing about the processor's keys.
func (s *service) listOtherImage(ctx context.Context) (err error) {
	s.otherImage, err = tamper.OtherImage(s.Image, s.work)
	if err != nil {
		return err
	}
	m, err := s.bootTrial(ctx, s.otherImage)
	if err != nil {
		return err
	}
	defer m.Kill()
	claims, err := s.verifyMachine(ctx, s.otherImage.Name, m)
	if err != nil {
		return err
	}
	if claims.Measurement == s.code.Measurement {
		return errUnchangedEvidence
	}
	_, err = s.pass(ctx, "gov new add_snp_measurement --measurement", claims.Measurement)
	if err != nil {
		return err
	}
	return s.first.await(ctx, hasSealedNewest)
}

func (s *service) checkSealedData(ctx context.Context) {
	switch {
	case !s.plan.Confidential:
		s.add(Step{NotChecked, claimSealed, "an emulated machine has its sealing key on its disk"})
	case !s.code.CanSeal():
		s.add(Step{Note, "sealed data", "nodes on this platform seal nothing"})
	default:
		s.runStep(ctx, step{"sealed data under other host data", s.tryOtherHostData})
		s.runStep(ctx, step{claimSealed, s.tryOtherImage})
	}
}

// tryUnsealing boots with the first machine's disk. It returns the text that ended the attempt.
func (s *service) tryUnsealing(ctx context.Context, b tamper.Boot) (*machine, string, error) {
	b.Name = "sealed-under-" + b.Name
	m, err := s.boot(ctx, b, firstMachine, s.at)
	if err != nil {
		return nil, "", err
	}
	defer m.Kill()
	found, err := m.awaitAny(ctx, logOpen, logOtherKey, logNotUnsealed, logCannotSeal, logNotListed)
	return m, found, err
}

func (s *service) tryOtherImage(ctx context.Context) error {
	m, found, err := s.tryUnsealing(ctx, s.otherImage)
	switch {
	case err != nil:
		return err
	case found == logOpen:
		return errors.New("it opened, so the host can read the private ledger with code of its own")
	case found != logOtherKey:
		return m.explain(errors.New("the node did not get to try its key"))
	}
	return nil
}

func (s *service) tryOtherHostData(ctx context.Context) error {
	_, found, err := s.tryUnsealing(ctx, tamper.OtherHostData(s.Image))
	switch {
	case err != nil:
		return err
	case found == logOpen:
		return notef("it opens")
	case found == logOtherKey:
		return notef("it stays closed, because the processor derives another key")
	}
	return notef("it stays closed, because the node tries no key there; whether the processor derives another one is not known")
}
