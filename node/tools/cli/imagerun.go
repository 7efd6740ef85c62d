package cli

import (
	"cmp"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/node/host/config"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/image"
	"concordat/node/tools/enclave/vm"
)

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
			"It starts the machine again when that restarts, but fails after a boot that did not reach the first process.\n" +
			"SIGINT or SIGTERM asks it to power off, and a second one cuts its power.",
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
	flags.IntVar(&f.CPUs, "cpus", 1, "number of processors; the image's own firmware has one, so on TDX more need the host's")
	flags.StringVar(&f.memory, "ram", "", "memory of the machine (default 4GB; on TDX what the image was measured for)")
	flags.StringSliceVar(&f.publish, "publish", []string{"127.0.0.1:8000", "127.0.0.1:9000"},
		"addresses of this host that lead to the same ports of the machine")
	flags.BoolVar(&f.Isolated, "isolated", false, "let the machine open no connection")
	flags.StringVar(&f.Firmware, "firmware", "", "the host's OVMF, which you then trust, to start the disk of an image for TDX or Azure (in emulation Debian's, where one is needed)")
	flags.BoolVar(&f.emulate, "emulate", false, "emulate also where the host has SEV-SNP or TDX")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only print QEMU's command line")
	return c
}

// complete fills in the machine from the flags that are texts, and from the arguments.
func (f *imageRunFlags) complete(args []string) (err error) {
	const maxCPUs = 255
	f.MemoryMiB, err = parseRAMFlag(f.memory)
	if err != nil {
		return err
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
	f.More = args[2:]
	if f.Image, err = filepath.Abs(args[0]); err != nil {
		return err
	}
	f.Manifest, err = image.ReadManifest(filepath.Join(args[0], image.ManifestFile))
	if err != nil {
		return err
	}
	f.MemoryMiB = cmp.Or(f.MemoryMiB, f.Manifest.MemoryMiB, image.DefaultMemoryMiB)
	f.Confidential = !f.emulate && vm.HostSupports("/", f.Manifest.For)
	f.Disk, err = filepath.Abs(args[1])
	return err
}

// parseRAMFlag returns the MiB of --ram, or 0 without that flag.
func parseRAMFlag(text string) (int, error) {
	if text == "" {
		return 0, nil
	}
	size, err := config.ParseSize(text)
	if err != nil || size.Bytes < image.MinMemoryMiB<<20 || size.Bytes > image.MaxMemoryMiB<<20 {
		return 0, cmdutil.Usagef("--ram %.40q: want at least 512MB, as 4GB", text)
	}
	return int(size.Bytes >> 20), nil
}

func (f *imageRunFlags) run(base *cmdutil.App) error {
	args, err := f.Args()
	if err != nil {
		return cmdutil.UsageError(err)
	}
	for _, warning := range f.Warnings() {
		base.Warn(warning)
	}
	if f.dryRun {
		result := map[string]any{
			"confidential": f.Confidential, "own_firmware": f.OwnFirmware(),
			"gateway": vm.DefaultGateway, "program": vm.QEMU, "arguments": args,
		}
		line := formatCommand(vm.QEMU, args)
		return base.Print(result, func(w io.Writer) { fmt.Fprintln(w, line) })
	}
	if _, err := os.Stat(f.Disk); err != nil {
		return fmt.Errorf("%w: write the data disk with `concordat image disk`", err)
	}
	if !f.Confidential {
		base.Warn("this machine is emulated, and not confidential: its host can read and change everything")
	}
	base.DetachOutput()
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
