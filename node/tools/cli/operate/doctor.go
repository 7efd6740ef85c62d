// Package operate has the commands for people who run nodes: `concordat doctor` examines a machine
// before a node starts there, `concordat node replace` replaces a dead node with a new one,
// `concordat upgrade plan` says what to do for a new version, and `concordat status` how a service
// is doing.
package operate

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"concordat/node/attest/platform"
	"concordat/node/client/profile"
	"concordat/node/host/config"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/doctor"
	"concordat/node/tools/operate/health"
)

// Doctor has what the command shares with `concordat node`.
type Doctor struct {
	*cmdutil.App
	// Config reads a configuration file, with overrides as KEY=VALUE.
	Config func(name string, set []string) (*config.Node, error)
	// Devices of the machine; nil for the real ones.
	Devices *platform.Devices
}

// Command returns `concordat doctor`.
func (p Doctor) Command() *cobra.Command {
	var name string
	var set []string
	var checklist checklistFlags
	c := &cobra.Command{
		Use:   "doctor",
		Short: "Examine this machine, or go through the production checklist",
		Long: "Checks the platform, the clock, the disk, and that old snapshots are removed.\n" +
			"With a configuration file it also checks that its addresses are free, that its files can be read,\n" +
			"and that its certificates are valid for long enough. It measures the round trip to each other node of the configuration's or\n" +
			"the folder's service. Apart from those it asks only a server for Intel's collateral that the configuration names.\n" +
			"The exit code is 1 if something keeps a node from starting.\n\n" +
			"In a member's folder, and without --config, it also goes through the production checklist with the running service. It\n" +
			"prints a command for each miss, and says what no program can check. A miss changes the exit code only with --strict.",
		Example: "  concordat doctor\n  concordat doctor --config config.json --output json\n" +
			"  concordat doctor --strict --except platform",
		Args: cmdutil.ExactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			return p.runDoctor(c.Context(), name, set, &checklist)
		},
	}
	c.Flags().StringVarP(&name, "config", "c", "", "configuration file of the node")
	c.Flags().StringArrayVar(&set, "set", nil,
		"override one key, as with `concordat node`; may be repeated")
	checklist.addFlags(c)
	return c
}

func (p Doctor) runDoctor(ctx context.Context, name string, set []string,
	checklist *checklistFlags) error {
	var c *config.Node
	var member *profile.Profile
	if name != "" {
		var err error
		if c, err = p.Config(name, set); err != nil {
			return err
		}
	} else if len(set) > 0 {
		return cmdutil.Usagef("--set changes a configuration file: name it with --config")
	} else {
		member = p.findMember()
	}
	if err := checklist.validate(member != nil); err != nil {
		return err
	}
	found, errFaults := p.examine(ctx, c)
	result := map[string]any{"findings": found, "ready": errFaults == nil}
	var checks []health.Check
	if member != nil {
		checks = p.runChecklist(ctx, member)
		result["checklist"] = checks
	}
	err := p.Print(result, func(w io.Writer) {
		for _, f := range found {
			fmt.Fprintf(w, "%-8s %-13s %s\n", f.State, f.Subject, f.Message)
		}
		writeChecklist(w, checks)
	})
	return cmp.Or(err, errFaults, checklist.judge(checks))
}

func (p Doctor) examine(ctx context.Context, c *config.Node) ([]doctor.Finding, error) {
	devices := platform.LocalDevices()
	if p.Devices != nil {
		devices = *p.Devices
	}
	if c != nil {
		return doctor.Examine(ctx, devices, c, nil)
	}
	return doctor.Examine(ctx, devices, nil, p.readFolderConfig())
}

// readFolderConfig returns the configuration of the present folder's node, nil if it has none that
// can be read. With --config, the command says why.
func (p Doctor) readFolderConfig() *config.Node {
	c, err := p.Config(founding.NodeConfigFile, nil)
	if err != nil {
		return nil
	}
	return c
}
