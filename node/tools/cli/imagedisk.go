package cli

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/node/host/config"
	"concordat/node/host/docref"
	"concordat/node/host/machine"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/vm"
)

type imageDiskFlags struct {
	size, address, gateway string
	cloud, ntp             string
	dns                    []string
	mtu                    uint32
}

func imageDiskCommand(base *cmdutil.App) *cobra.Command {
	var f imageDiskFlags
	c := &cobra.Command{
		Use:   "disk FILE",
		Short: "Write a machine's data disk from the folder node/",
		Long: "Run it in the folder in which `concordat init service` or `join` wrote node/. The disk gets that folder and the machine's\n" +
			"address, and no key of your member. Without --ip the network is that of `concordat image run`. It needs mkfs.ext4,\n" +
			"and no root. The node's files stay on the disk: debugfs reads them when the machine is off.\n" +
			"With --for the file has that cloud's format, and the output is a script that uploads it and creates the VM. The address\n" +
			"is then 10.0.0.4/24 by default, with the cloud's gateway and name server. Google's format needs GNU tar.",
		Example: "  concordat image disk data.img --size 100GB --ntp time.example.com\n" +
			"  concordat image disk data.vhd --for azure --ntp time.example.com > create.sh\n" +
			"  concordat image disk data.img --ip 10.0.0.4/24 --gateway 10.0.0.1 --dns 10.0.0.2",
		Args: cmdutil.ExactArgs(1, "the file for the new disk"),
		RunE: func(c *cobra.Command, args []string) error {
			for _, name := range []string{"for", "ntp"} {
				if flag := c.Flag(name); flag.Changed && flag.Value.String() == "" {
					return usage("--%s is empty: give it a value, or leave it out", name)
				}
			}
			disk, err := f.parse()
			if err != nil {
				return cmdutil.UsageError(err)
			}
			ctx, stop := cmdutil.CancelOnSignal(c.Context())
			defer stop()
			if f.cloud != "" {
				return writeCloudDisk(ctx, base, disk, args[0], f.cloud)
			}
			result, err := writeDataDisk(ctx, base, disk, args[0])
			if err != nil {
				return err
			}
			return base.Print(result, result.writeText)
		},
	}
	flags := c.Flags()
	flags.StringVar(&f.size, "size", "10GB", "of the disk; the file grows as it is used")
	flags.StringVar(&f.address, "ip", "", "IPv4 address of the machine, with the length of its network")
	flags.StringVar(&f.gateway, "gateway", "", "IPv4 address of its router")
	flags.StringSliceVar(&f.dns, "dns", nil, "IPv4 addresses of name servers, separated by commas")
	flags.Uint32Var(&f.mtu, "mtu", machine.DefaultMTU, "largest packet, in bytes")
	flags.StringVar(&f.ntp, "ntp", "", "time server that keeps its clock, as HOST or HOST:PORT (default: none)")
	flags.StringVar(&f.cloud, "for", "", "azure (a fixed VHD) or google (a tar.gz); without it, a raw disk")
	return c
}

func (f *imageDiskFlags) parse() (*vm.Disk, error) {
	size, err := config.ParseSize(f.size)
	if err != nil || size.Bytes < vm.MinDiskSize || size.Bytes > math.MaxInt64 {
		return nil, fmt.Errorf("--size %.40q: want at least 64MB, as 100GB", f.size)
	}
	cloud := vm.Clouds[f.cloud]
	if cloud == nil && f.cloud != "" {
		return nil, fmt.Errorf("--for %.40q: want azure or google; leave it out for `concordat image run`", f.cloud)
	}
	network, err := f.parseNetwork()
	if err != nil {
		return nil, nameDiskFlag(err)
	}
	disk := &vm.Disk{
		Folder: ".", Settings: machine.Settings{Network: network, NTP: f.ntp}, Size: int64(size.Bytes),
	}
	if cloud != nil {
		if err := disk.FitTo(cloud); err != nil {
			return nil, nameDiskFlag(err)
		}
	}
	if err := disk.Settings.Validate(); err != nil {
		return nil, nameDiskFlag(err)
	}
	return disk, nil
}

// nameDiskFlag turns an error that begins with the name of a machine's setting into one about the
// flag for that setting.
func nameDiskFlag(err error) error {
	if rest, ok := strings.CutPrefix(err.Error(), "address"); ok {
		return fmt.Errorf("--ip%s", rest)
	}
	return fmt.Errorf("--%w", err)
}

func (f *imageDiskFlags) parseNetwork() (n machine.Network, err error) {
	n.MTU = f.mtu
	switch {
	case f.address != "":
		n.Address, _ = netip.ParsePrefix(f.address) // Validate refuses what does not parse
	case f.cloud != "":
		n.Address = vm.DefaultCloudAddress
	default:
		n.Address, n.Gateway = vm.DefaultAddress, vm.DefaultGateway
		n.DNS = []netip.Addr{vm.DefaultDNS}
	}
	if f.gateway != "" {
		n.Gateway, err = netip.ParseAddr(f.gateway)
		if err != nil {
			return n, fmt.Errorf("gateway %.60q: want an IPv4 address", f.gateway)
		}
	}
	if len(f.dns) > 0 {
		n.DNS = make([]netip.Addr, len(f.dns))
	}
	for i, text := range f.dns {
		n.DNS[i], _ = netip.ParseAddr(text) // the same
	}
	return n, n.Validate()
}

// imageDiskResult is the output of `image disk`.
type imageDiskResult struct {
	File string `json:"file"`
	machine.Settings
	Size int64 `json:"size"` // of the disk, not of the file
	// These come with --for.
	Cloud     string        `json:"for,omitempty"`
	Variables []vm.Variable `json:"variables,omitempty"`
	Steps     []vm.Step     `json:"steps,omitempty"`
}

func writeDataDisk(
	ctx context.Context, app *cmdutil.App, disk *vm.Disk, file string,
) (*imageDiskResult, error) {
	if err := disk.Write(ctx, file); err != nil {
		return nil, err
	}
	if disk.Settings.NTP == "" {
		app.Warn(machine.NoNTPWarning)
	}
	return &imageDiskResult{File: file, Settings: disk.Settings, Size: disk.Size}, nil
}

func writeCloudDisk(ctx context.Context, app *cmdutil.App, disk *vm.Disk, file, name string) error {
	if escape.Line(file) != file {
		return usage("the name %q cannot be printed in a command: choose another", file)
	}
	plan, err := disk.Plan(file)
	if err != nil {
		return err
	}
	result, err := writeDataDisk(ctx, app, disk, file)
	if err != nil {
		return err
	}
	cloud := vm.Clouds[name]
	if plan.Virtual {
		app.Warn("the node is virtual, and protects nothing: found the service with --platform " +
			cloud.Platform)
	}
	result.Cloud, result.Variables, result.Steps = name, cloud.Variables, plan.Steps
	return app.Print(result, result.writeScript)
}

func (r *imageDiskResult) writeText(w io.Writer) {
	fmt.Fprintf(w, "wrote %s, for a machine at %s\n", r.File, r.Network.Address)
	fmt.Fprintf(w, "`concordat join INVITATION --wait` gets you the service's certificate. When the machine is off, this copies all its files:\n"+
		"  debugfs -R 'rdump node FOLDER' %s\n", escape.ShellWord(r.File))
}

func (r *imageDiskResult) writeScript(w io.Writer) {
	fmt.Fprintf(w, "# wrote %s, with %d MiB, for a machine at %s\n", r.File, r.Size>>20,
		r.Network.Address.Addr())
	fmt.Fprintln(w, "# Save these lines, and run them in this folder with `sh -e`.")
	fmt.Fprintf(w, "# See %s.\n", docref.Cite("CLOUDS.md"))
	for _, step := range r.Steps {
		fmt.Fprintf(w, "\n# %s\n", step.Purpose)
		for _, command := range step.Commands {
			fmt.Fprintln(w, command)
		}
	}
}
