package attest

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"concordat/node/attest/pin"
	"concordat/node/client"
	"concordat/node/client/attested"
	"concordat/node/tools/cli/cmdutil"
)

// PinFlags are those of a command that sends requests only to nodes with pinned code.
type PinFlags struct {
	// File is that of --pin, "" for none.
	File string

	pccs   string
	policy cmdutil.EvidenceFlags
}

// AddFlags declares the flags.
func (f *PinFlags) AddFlags(c *cobra.Command) {
	c.Flags().StringVar(&f.File, "pin", "",
		"file of concordat attest verify --pin: send no request unless the evidence of all nodes shows the code in that file. Its certificates are then the only trusted ones")
	f.policy.AddFlags(c)
	addPCCSFlag(c, &f.pccs)
}

// Policy returns what the flags accept. It refuses flags that would have no effect, since a person
// who gives them expects a check.
func (f *PinFlags) Policy(ctx context.Context) (attested.Policy, error) {
	if f.File == "" && (len(f.policy.Allow) > 0 || f.policy.At != "" || f.pccs != "") {
		return attested.Policy{}, cmdutil.Usagef("--allow, --at and --pccs need --pin: without it no evidence is checked")
	}
	usePCCS(ctx, &f.policy, f.pccs)
	policy, err := f.policy.Policy(nil)
	if policy.PCCS = f.pccs; err == nil && f.File != "" {
		_, err = policy.Verifier()
	}
	return policy, cmdutil.ExplainUnknownWord(err)
}

// Apply makes the clients of some flags demand the pin, and returns it: nil without --pin.
func (f *PinFlags) Apply(ctx context.Context, to *cmdutil.ServiceFlags) (*attested.Pin, error) {
	policy, err := f.Policy(ctx)
	if err != nil || f.File == "" {
		return nil, err
	}
	pinned, err := attested.ReadPin(f.File, policy)
	if err != nil {
		return nil, fmt.Errorf("--pin: %w", cmdutil.UsageIfMalformed(err))
	}
	to.Trust(pinned.Certificates())
	to.VerifyEvidence = pinned.CheckNode
	return pinned, nil
}

// MarkRefusal gives the exit code of a failed verification to an error that is one. A write that
// may have run elsewhere keeps its own.
func MarkRefusal(err error) error {
	isRefusal := errors.Is(err, client.ErrEvidenceRefused) || errors.Is(err, pin.ErrOther)
	if isRefusal && !errors.Is(err, client.ErrUnknown) {
		return withVerifyExitCode(err)
	}
	return err
}
