package cmdutil

import (
	"errors"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/governance/tables"
	"concordat/node/client"
	"concordat/node/tools/govern/upgrade"
)

// UpgradeFlags name the new code, for `upgrade plan` and `gov upgrade`.
type UpgradeFlags struct {
	Request   upgrade.Request
	trialDays int
}

// AddFlags declares the flags.
func (f *UpgradeFlags) AddFlags(c *cobra.Command) {
	r := &f.Request
	c.Flags().StringVar(&r.Measurement, "measurement", "", "of the new code, on SEV-SNP, SGX or TDX")
	c.Flags().StringVar(&r.HostData, "host-data", "",
		"of the new code, on SEV-SNP; on the virtual platform the program's SHA-256")
	c.Flags().BoolVar(&r.Unattended, "unattended", false,
		"also prepare the service to come back from a power cut by itself")
	c.Flags().BoolVar(&r.KeepsCCF, "ccf", false,
		"leave a service of 0.7.0 open to strangers and to TLS 1.2, as CCF is")
	c.Flags().IntVar(&f.trialDays, "trial-days", tables.DefaultTrialDays,
		"how long the old code stays listed after the last restart")
	c.Flags().BoolVar(&r.EndTrial, "end-trial", false,
		"drop the old code now")
}

// Fetch asks the service how far the upgrade is. args may name the new program.
func (f *UpgradeFlags) Fetch(c *cobra.Command, service *client.Client,
	args []string) (*upgrade.State, error) {
	r := f.Request
	if len(args) > 0 {
		r.Program = args[0]
	}
	if c.Flags().Changed("trial-days") {
		r.TrialDays = &f.trialDays
	}
	if p := ActiveProfile(c); p != nil && p.MemberCert != "" {
		r.Folder = filepath.Dir(p.MemberCert)
	}
	s, err := upgrade.Fetch(c.Context(), service, &r)
	if _, lacks := errors.AsType[upgrade.UnsupportedError](err); lacks {
		return nil, Refused(err)
	}
	return s, MarkMisuse(err)
}

// MarkMisuse makes a usage error of an upgrade.RequestError.
func MarkMisuse(err error) error {
	if _, misused := errors.AsType[upgrade.RequestError](err); misused {
		return Usagef("%w", err)
	}
	return err
}
