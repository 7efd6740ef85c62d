// Package operate has the commands for people who run nodes: `concordat doctor` examines a machine
// before a node starts there, `concordat node replace` replaces a dead node with a new one,
// `concordat upgrade plan` says what to do for a new version, and `concordat status` how a service
// is doing.
//
// checks.go has the checks of a machine, as rows of a table. They see it only through Machine.
package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/dial"
	"concordat/ledger/base/textfile"
	"concordat/node/attest/fetch"
	"concordat/node/attest/platform"
	"concordat/node/client/profile"
	"concordat/node/host/config"
	"concordat/node/host/outputs"
	"concordat/node/host/run"
	"concordat/node/storage/capacity"
	"concordat/node/tools/cli/cmdutil"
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
	var ports boundPorts
	defer ports.close()
	machine := p.localMachine(&ports)
	if c == nil {
		machine.FolderConfig = p.readFolderConfig()
	}
	found := RunChecks(ctx, machine, c)
	ready := !slices.ContainsFunc(found, func(f Finding) bool { return f.State == Fault })
	result := map[string]any{"findings": found, "ready": ready}
	var checks []health.Check
	if member != nil {
		checks = p.runChecklist(ctx, member)
		result["checklist"] = checks
	}
	if err := p.Print(result, func(w io.Writer) {
		for _, f := range found {
			fmt.Fprintf(w, "%-8s %-13s %s\n", f.State, f.Subject, f.Message)
		}
		writeChecklist(w, checks)
	}); err != nil || ready {
		return cmp.Or(err, checklist.judge(checks))
	}
	return errFaults
}

// maxFileBytes bounds each file that is read, in bytes.
const maxFileBytes = 64 << 20

// localMachine returns the probes of the machine that the process runs on.
func (p Doctor) localMachine(ports *boundPorts) *Machine {
	devices := platform.LocalDevices()
	if p.Devices != nil {
		devices = *p.Devices
	}
	return &Machine{
		Platform: func(wanted platform.Kind) (platform.Kind, error) {
			return (&platform.Options{Kind: wanted, Devices: devices}).DetectKind()
		},
		FirmwareOnlyCloud: devices.IsFirmwareOnlyCloud(),

		Now: time.Now, Synchronised: isClockSynchronised, SyncLatency: measureSyncLatency,
		FreeSpace: func(dir string) (capacity.Disk, error) {
			return capacity.Read(nearestExistingDir(dir))
		},
		CheckPIDFile: outputs.CheckPIDFileFree,
		Listen:       ports.listen,
		Resolve:      dial.Lookup,
		FitLimits:    run.FitLimits,
		Confine:      config.Folder(".").Confine,
		ReadBounded: func(name string) ([]byte, error) {
			return textfile.ReadBounded(name, maxFileBytes)
		},
		ListOtherNodes: listOtherNodes, RoundTrip: measureRoundTrip,
		ProbeCollateral: func(ctx context.Context, url string) error {
			return (&fetch.Fetcher{Now: time.Now}).ProbePCCS(ctx, url)
		},
	}
}

// boundPorts are the addresses that were free. They stay bound until the end, so that an address
// that the configuration has twice is found.
type boundPorts []net.Listener

func (p *boundPorts) listen(address string) error {
	l, err := net.Listen("tcp", address)
	if err == nil {
		*p = append(*p, l)
	}
	return err
}

func (p *boundPorts) close() {
	for _, l := range *p {
		_ = l.Close() // nothing was accepted
	}
}

// nearestExistingDir returns the first folder at or above a path that exists.
func nearestExistingDir(dir string) string {
	for {
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || filepath.Dir(dir) == dir {
			return dir
		}
		dir = filepath.Dir(dir)
	}
}

// Number and size of the writes of measureSyncLatency. Half of them may be slower than the result.
const (
	syncProbeWrites = 15
	syncProbeBytes  = 4096
)

// measureSyncLatency writes and syncs a file that has no name, so that nothing of it stays.
func measureSyncLatency(dir string) (time.Duration, error) {
	f, err := os.CreateTemp(nearestExistingDir(dir), ".doctor-")
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if err := os.Remove(f.Name()); err != nil {
		return 0, err
	}
	var took []time.Duration
	for range syncProbeWrites {
		began := time.Now()
		if _, err := f.Write(make([]byte, syncProbeBytes)); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	return took[syncProbeWrites/2], nil
}
