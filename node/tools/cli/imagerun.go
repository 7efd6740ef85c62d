// imagerun.go has the commands for the operator of a machine image.

package cli

import (
	"fmt"
	"io"
	"math"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/node/config"
	"concordat/node/machine"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/image"
	"concordat/node/tools/vm"
)

type imageDiskFlags struct {
	size, address, gateway string
	dns                    []string
	mtu                    uint32
}

func imageDiskCommand(base *cmdutil.App) *cobra.Command {
	var f imageDiskFlags
	c := &cobra.Command{
		Use:   "disk FILE",
		Short: "Write a machine's data disk from the folder node/",
		Long: "Run it in the folder in which `concordat init service` or `join` wrote node/. The disk gets that folder and the machine's\n" +
			"address, and no key of your member. Without --address the network is that of `concordat image run`. It needs mkfs.ext4,\n" +
			"and no root. The node's files stay on the disk: debugfs reads them when the machine is off.",
		Example: "  concordat image disk data.img --size 100GB\n" +
			"  concordat image disk data.img --address 10.0.0.4/24 --gateway 10.0.0.1 --dns 10.0.0.2",
		Args: cmdutil.ExactArgs(1, "the file for the new disk"),
		RunE: func(c *cobra.Command, args []string) error {
			disk, err := f.parse()
			if err != nil {
				return cmdutil.UsageError(err)
			}
			ctx, stop := cmdutil.CancelOnSignal(c.Context())
			defer stop()
			if err := disk.Write(ctx, args[0]); err != nil {
				return err
			}
			result := map[string]any{"file": args[0], "network": disk.Settings.Network}
			return base.Print(result, func(w io.Writer) {
				fmt.Fprintf(w, "wrote %s, for a machine at %s\n", args[0], disk.Settings.Network.Address)
				fmt.Fprintf(w, "`concordat join INVITATION --wait` gets you the service's certificate. When the machine is off, this copies all its files:\n"+
					"  debugfs -R 'rdump node FOLDER' %s\n", escape.ShellWord(args[0]))
			})
		},
	}
	flags := c.Flags()
	flags.StringVar(&f.size, "size", "10GB", "of the disk; the file grows as it is used")
	flags.StringVar(&f.address, "address", "", "IPv4 address of the machine, with the length of its network")
	flags.StringVar(&f.gateway, "gateway", "", "IPv4 address of its router")
	flags.StringSliceVar(&f.dns, "dns", nil, "IPv4 addresses of name servers, separated by commas")
	flags.Uint32Var(&f.mtu, "mtu", machine.DefaultMTU, "largest packet, in bytes")
	return c
}

func (f *imageDiskFlags) parse() (*vm.Disk, error) {
	size, err := config.ParseSize(f.size)
	if err != nil || size.Bytes < vm.MinDiskSize || size.Bytes > math.MaxInt64 {
		return nil, fmt.Errorf("--size %.40q: want at least 64MB, as 100GB", f.size)
	}
	n := machine.Network{MTU: f.mtu}
	if f.address == "" {
		n.Address, n.Gateway = vm.DefaultAddress, vm.DefaultGateway
		n.DNS = []netip.Addr{vm.DefaultDNS}
	} else {
		n.Address, _ = netip.ParsePrefix(f.address) // Validate refuses what does not parse
	}
	if f.gateway != "" {
		if n.Gateway, err = netip.ParseAddr(f.gateway); err != nil {
			return nil, fmt.Errorf("--gateway %.60q: want an IPv4 address", f.gateway)
		}
	}
	if len(f.dns) > 0 {
		n.DNS = make([]netip.Addr, len(f.dns))
	}
	for i, text := range f.dns {
		n.DNS[i], _ = netip.ParseAddr(text) // the same
	}
	if err := n.Validate(); err != nil {
		return nil, fmt.Errorf("--%w", err)
	}
	return &vm.Disk{Folder: ".", Settings: machine.Settings{Network: n}, Size: int64(size.Bytes)}, nil
}

type imageRunFlags struct {
	vm.Machine
	memory          string
	publish         []string
	emulate, dryRun bool
}

func imageRunCommand(base *cmdutil.App) *cobra.Command {
	var f imageRunFlags
	c := &cobra.Command{
		Use:   "run IMAGE DISK [-- QEMU-ARGUMENT...]",
		Short: "Run a machine image in QEMU, and print its log",
		Long: "Takes the folder of an image, and a disk of `concordat image disk`. It uses SEV-SNP or TDX where this host has them.\n" +
			"Elsewhere it emulates the machine, which protects nothing, and in which only a node on the virtual platform starts.\n" +
			"It starts the machine again when that restarts. SIGINT or SIGTERM asks it to power off, and a second one cuts its power.",
		Example: "  concordat image run dist/machine/snp data.img --publish 0.0.0.0:8000,0.0.0.0:9000",
		Args: func(c *cobra.Command, args []string) error {
			if dash := c.ArgsLenAtDash(); dash >= 0 {
				args = args[:dash]
			}
			return cmdutil.ExactArgs(2, "the folder of the image, and the data disk")(c, args)
		},
		RunE: func(_ *cobra.Command, args []string) error {
			if err := f.complete(args); err != nil {
				return err
			}
			return f.run(base)
		},
	}
	flags := c.Flags()
	flags.IntVar(&f.CPUs, "cpus", 1, "number of processors; the image for SEV-SNP has one")
	flags.StringVar(&f.memory, "memory", "4GB", "of the machine")
	flags.StringSliceVar(&f.publish, "publish", []string{"127.0.0.1:8000", "127.0.0.1:9000"},
		"addresses of this host that lead to the same ports of the machine")
	flags.BoolVar(&f.Isolated, "isolated", false, "let the machine open no connection")
	flags.StringVar(&f.Firmware, "firmware", "", "OVMF for an image for TDX or Azure (default in emulation: Debian's)")
	flags.BoolVar(&f.emulate, "emulate", false, "emulate also where the host has SEV-SNP or TDX")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only print QEMU's command line")
	return c
}

// complete fills in the machine from the flags that are texts, and from the arguments.
func (f *imageRunFlags) complete(args []string) (err error) {
	const minMemory, maxMemory, maxCPUs = 512 << 20, 1 << 44, 255
	memory, err := config.ParseSize(f.memory)
	if err != nil || memory.Bytes < minMemory || memory.Bytes > maxMemory {
		return cmdutil.Usagef("--memory %.40q: want at least 512MB, as 4GB", f.memory)
	}
	if f.CPUs < 1 || f.CPUs > maxCPUs {
		return cmdutil.Usagef("--cpus %d: want 1 to %d", f.CPUs, maxCPUs)
	}
	for _, text := range f.publish {
		at, err := netip.ParseAddrPort(text)
		if err != nil || !at.Addr().Is4() || at.Port() == 0 {
			return cmdutil.Usagef("--publish %.60q: want an IPv4 address and a port, as 0.0.0.0:8000", text)
		}
		f.Publish = append(f.Publish, at)
	}
	f.MemoryMiB, f.More = int(memory.Bytes>>20), args[2:]
	if f.Image, err = filepath.Abs(args[0]); err != nil {
		return err
	}
	f.Manifest, err = image.ReadManifest(filepath.Join(args[0], image.ManifestFile))
	if err != nil {
		return err
	}
	f.Confidential = !f.emulate && vm.HostSupports("/", f.Manifest.For)
	f.Disk, err = filepath.Abs(args[1])
	return err
}

func (f *imageRunFlags) run(base *cmdutil.App) error {
	args, err := f.Args()
	if err != nil {
		return cmdutil.UsageError(err)
	}
	if f.dryRun {
		result := map[string]any{"confidential": f.Confidential, "program": vm.QEMU, "arguments": args}
		line := formatCommand(vm.QEMU, args)
		return base.Print(result, func(w io.Writer) { fmt.Fprintln(w, line) })
	}
	if _, err := os.Stat(f.Disk); err != nil {
		return fmt.Errorf("%w: write the data disk with `concordat image disk`", err)
	}
	if !f.Confidential {
		base.Warn("this machine is emulated, and not confidential: its host can read and change everything")
	}
	stop := make(chan os.Signal, 2)
	signal.Notify(stop, cmdutil.StopSignals()...)
	defer signal.Stop(stop)
	r := vm.Runner{Program: vm.QEMU, Args: args, Log: base.Out, Stderr: base.Err, Stop: stop}
	return r.Run()
}

func formatCommand(program string, args []string) string {
	words := []string{program}
	for _, arg := range args {
		words = append(words, escape.ShellWord(arg))
	}
	return strings.Join(words, " ")
}
