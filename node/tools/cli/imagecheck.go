package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/foreign"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/textfile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/acceptance"
	"concordat/node/tools/enclave/image"
)

type imageCheck struct {
	*cmdutil.App
	options acceptance.Options
}

func imageCheckCommand(base *cmdutil.App) *cobra.Command {
	k := imageCheck{App: base}
	c := &cobra.Command{
		Use:   "check IMAGE [-- QEMU-ARGUMENT...]",
		Short: "Try a machine image on this server, and say whether everything held",
		Long: "Founds a throwaway service, compares the registers with their predictions, joins a second machine, writes, cuts the\n" +
			"power and recovers. Then it tries sealed data under another image, and the boots that must fail. With --url it only\n" +
			"reads the evidence of a node that runs, as in a cloud. It names what it did not check.\n\n" +
			"It writes one folder with the report, evidence and logs, and no private key. Exit code 1 means that something failed,\n" +
			"and 3 that the rest held, but the machine was emulated.",
		Example: "  concordat image check dist/machine/snp\n" +
			"  concordat image check dist/machine/azure --url https://node.example.com:8000 --out report",
		Args: func(c *cobra.Command, args []string) error {
			if dash := c.ArgsLenAtDash(); dash >= 0 {
				args = args[:dash]
			}
			return cmdutil.ExactArgs(1, "the folder of the image")(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			if err := k.complete(c, args); err != nil {
				return cmdutil.UsageError(err)
			}
			ctx, stop := cmdutil.CancelOnSignal(c.Context())
			defer stop()
			return k.run(ctx)
		},
	}
	flags, o := c.Flags(), &k.options
	flags.StringVar(&o.Out, "out", "", "new or empty folder for the result (default: a new one among the temporary files)")
	flags.StringVar(&o.URL, "url", "", "address of a node that runs the image; no machine is started")
	flags.StringSliceVar(&o.Allow, "allow", nil, "weaker evidence to accept, as for init service; with --url also as for attest verify")
	flags.DurationVar(&o.Timeout, "timeout", 4*time.Minute, "how long each step may take")
	flags.StringVar(&o.Program, "program", "", "the concordat whose commands are run (default: this one)")
	flags.IntVar(&o.Port, "port", 8000, "of the first node, on loopback; the next five free ports are used too")
	flags.StringSliceVar(&o.Publish, "publish", nil, "further addresses of the first machine, as for image run")
	flags.BoolVar(&o.Isolated, "isolated", false, "as for image run; no second machine can join then")
	flags.StringVar(&o.Firmware, "firmware", "", "as for image run; on TDX the boots that must fail are not checked then")
	flags.Int("cpus", 1, "as for image run")
	flags.String("ram", "", "as for image run; two machines run at once")
	flags.Bool("emulate", false, "as for image run")
	flags.String("ntp", "", "as for image disk")
	return c
}

// givenFlags returns those of the flags that the user set, so that the others keep the defaults of
// the command that gets them.
func givenFlags(c *cobra.Command, names ...string) (args []string) {
	for _, name := range names {
		if f := c.Flags().Lookup(name); f.Changed {
			args = append(args, "--"+name+"="+f.Value.String())
		}
	}
	return args
}

func (k *imageCheck) complete(c *cobra.Command, args []string) (err error) {
	o := &k.options
	o.Image, o.QEMUArgs, o.Env = args[0], args[1:], os.Environ()
	o.RunFlags, o.DiskFlags = givenFlags(c, "cpus", "ram", "emulate"), givenFlags(c, "ntp")
	if err := k.validate(c); err != nil {
		return err
	}
	o.Manifest, err = readCheckedManifest(o.Image, o.URL != "")
	if err != nil {
		return fmt.Errorf("%w: name a folder that `make machine-image` wrote", err)
	}
	o.Program, err = findProgram(o.Program)
	if err != nil {
		return fmt.Errorf("--program: %w", err)
	}
	o.Out, err = makeResultFolder(o.Out)
	if err != nil {
		return fmt.Errorf("--out: %w", err)
	}
	for _, path := range []*string{&o.Image, &o.Program, &o.Out, &o.Firmware} {
		if *path != "" && err == nil {
			*path, err = filepath.Abs(*path)
		}
	}
	return err
}

func (k *imageCheck) validate(c *cobra.Command) error {
	o := &k.options
	switch {
	case o.Timeout <= 0:
		return fmt.Errorf("--timeout %s: want more than 0", o.Timeout)
	case o.Port < 1 || o.Port > math.MaxUint16:
		return fmt.Errorf("--port %d: want 1 to %d", o.Port, math.MaxUint16)
	case !c.Flags().Changed("url"):
		return nil
	}
	// More than a host could be a password, which must not get into the folder.
	u, err := url.Parse(o.URL)
	if err != nil || u.Host == "" || strings.TrimSuffix(o.URL, "/") != "https://"+u.Host {
		return errors.New("--url: want https://HOST:PORT")
	}
	local := givenFlags(c, "port", "publish", "isolated", "firmware", "cpus", "ram", "emulate", "ntp")
	local = append(local, o.QEMUArgs...)
	if len(local) > 0 {
		return fmt.Errorf("--url starts no machine: leave out %.60q", local[0])
	}
	return nil
}

// readCheckedManifest leaves the format of a manifest to the program that runs the image, if any.
func readCheckedManifest(dir string, remote bool) (*image.Manifest, error) {
	name := filepath.Join(dir, image.ManifestFile)
	if remote {
		return image.ReadManifest(name)
	}
	text, err := textfile.ReadJSON(name, image.MaxManifestBytes)
	if err != nil {
		return nil, err
	}
	var m image.Manifest
	err = jsondoc.Unmarshal(text, &m)
	if err != nil || !m.For.Valid() {
		return nil, fmt.Errorf("%s is not the manifest of a machine image", name)
	}
	return &m, nil
}

func findProgram(name string) (string, error) {
	if name == "" {
		return os.Executable()
	}
	return exec.LookPath(name)
}

// makeResultFolder refuses one with files, which would be sent along.
func makeResultFolder(dir string) (string, error) {
	if dir == "" {
		return os.MkdirTemp("", "concordat-check-")
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	entries, err := foreign.ReadDir(dir)
	if len(entries) > 0 {
		return "", fmt.Errorf("%s is not empty: name a new folder", dir)
	}
	return dir, err
}

func (k *imageCheck) run(ctx context.Context) error {
	progress := k.Out
	if k.JSON() {
		progress = k.Err
	}
	k.options.Say = func(s acceptance.Step) { fmt.Fprintln(progress, escape.Text(s.String())) }
	report, err := acceptance.Run(ctx, k.options)
	if err != nil {
		return fmt.Errorf("the check's files: %w", err)
	}
	err = k.Print(report, func(w io.Writer) {
		fmt.Fprintf(w, "wrote %s, which has no private key\n%s\n", report.Folder, report.LastLine())
	})
	switch {
	case err != nil, report.Verdict == acceptance.Accepted:
		return err
	case report.Verdict == acceptance.NotConfidential:
		return cmdutil.NotReady(cmdutil.ErrReported)
	}
	return cmdutil.ErrReported
}
