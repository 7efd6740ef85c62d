// remote.go checks a node that runs elsewhere. It only reads.

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/governance/snpfloor"
	"concordat/node/attest"
	"concordat/node/client"
	"concordat/node/cluster/membership"
	"concordat/node/host/metrics"
	"concordat/node/tools/enclave/image"
	"concordat/node/tools/govern/founding"
)

// remote is the state of the steps.
type remote struct {
	*check
	evidence *client.Evidence
	claims   *nodeClaims
}

func (c *check) remoteSteps() []step {
	r := &remote{check: c}
	steps := []step{
		{claimImage, r.nameCode},
		{"the node shows evidence", r.fetchEvidence},
		{claimRegisters, func(context.Context) error { return r.checkRegisters(r.evidence) }},
		{claimEvidence, r.verify},
	}
	if c.Manifest.For != image.TDX {
		steps = append(steps, step{"AMD's firmware reaches the floor", r.checkFloor})
	}
	steps = append(steps, step{claimClock, r.noteClock})
	skip := func(context.Context) error { return notChecked("--url only reads") }
	for _, claim := range []string{
		claimJoin, claimWrite, claimRecovery, claimSpeed, claimPowerOff, claimSealed, claimBoots,
	} {
		steps = append(steps, step{claim, skip})
	}
	return steps
}

func (r *remote) nameCode(context.Context) (err error) {
	r.code, err = listedCode(r.Manifest, true, r.Allow)
	return err
}

func (r *remote) fetchEvidence(ctx context.Context) (err error) {
	r.evidence, err = r.recordEvidence(ctx, firstMachine, r.URL)
	return err
}

func (r *remote) verify(ctx context.Context) (err error) {
	r.claims, err = r.verifyNode(ctx, r.URL, r.evidence)
	if err != nil {
		return err
	}
	err = r.checkClaims(r.claims)
	r.report.Confidential = err == nil
	return err
}

// checkClaims refuses a machine that its host can read, whatever --allow says.
func (r *remote) checkClaims(n *nodeClaims) error {
	switch {
	case n.Format != formats[r.Manifest.For]:
		return fmt.Errorf("the node is on the platform %.40q", n.Format)
	case n.Debug:
		return errors.New("the host can read the machine's memory: start it without debugging")
	case n.FirmwareOnly:
		return errors.New("the measurement covers only a cloud's firmware")
	case !n.match(&r.code):
		return fmt.Errorf("the node runs other code, with the measurement %.96q and the host data %.96q",
			n.Measurement, n.HostData)
	}
	return nil
}

// checkFloor does what `join` does on a server. `attest verify` only warns.
func (r *remote) checkFloor(context.Context) error {
	tcb := r.claims.TCB
	have, err := membership.TCBVersion(&attest.TCBClaims{
		CPUID: tcb.CPUID, Version: tcb.Version, Launch: tcb.Launch,
	})
	if err != nil {
		return err
	}
	code := founding.Code{Floor: snpfloor.Builtin(), Flaws: r.Allow}
	if !code.Minimums().Admits(tcb.CPUID, have) {
		return fmt.Errorf("the host may be able to read this machine: have its firmware updated, or accept it with --allow %s:%s",
			tcb.CPUID, have.HexString)
	}
	return nil
}

// noteClock takes the time of the node's newest counters, which are half an interval old on
// average.
func (r *remote) noteClock(ctx context.Context) error {
	var history struct{ At []int64 }
	_, err := fetchUnverified(ctx, r.URL, "/node/metrics/history", &history)
	if err != nil || len(history.At) == 0 {
		return notChecked("the node does not serve /node/metrics/history at this address")
	}
	const margin = (metrics.HistoryInterval + time.Second) / 2
	offset := time.Until(time.Unix(slices.Max(history.At), 0).Add(margin)).Seconds()
	r.report.Clock = &Clock{Offset: offset}
	return notef("%+.0f s from this host's, give or take %.0f s", offset, margin.Seconds())
}
