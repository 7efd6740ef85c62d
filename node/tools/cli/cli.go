// Package cli is the command line. It reads flags, files and the environment, calls the packages
// that do the work, and turns their results into text or JSON and an exit code. Only this package,
// those below it, node/host/run and main read flags and the environment.
package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger/base/dial"
	evidence "concordat/node/attest"
	"concordat/node/attest/platform"
	"concordat/node/client/connection"
	"concordat/node/host/docref"
	"concordat/node/serve/endpoints/native"
	"concordat/node/tools/cli/attest"
	"concordat/node/tools/cli/backup"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/cli/disclosure"
	"concordat/node/tools/cli/follow"
	"concordat/node/tools/cli/founding"
	"concordat/node/tools/cli/gov"
	"concordat/node/tools/cli/kubernetes"
	"concordat/node/tools/cli/model"
	"concordat/node/tools/cli/operate"
	"concordat/node/tools/cli/recovery"
	"concordat/node/tools/cli/systemd"
	"concordat/node/tools/cli/up"
	"concordat/node/tools/cli/web"
	"concordat/node/tools/develop/sandbox"
	"concordat/node/tools/shared/reference"
)

// Short names for parts of package cmdutil.
const (
	exitOK       = cmdutil.ExitOK
	exitError    = cmdutil.ExitError
	exitUsage    = cmdutil.ExitUsage
	exitNotReady = cmdutil.ExitNotReady
	exitRefused  = cmdutil.ExitRefused
)

var (
	usage      = cmdutil.Usagef
	refused    = cmdutil.Refused
	exactArgs  = cmdutil.ExactArgs
	atLeastOne = cmdutil.AtLeastOne
	atMostOne  = cmdutil.AtMostOne
)

// Stdio has the input and output of a command.
type Stdio = cmdutil.Stdio

// Program is an executable with this command line: concordat itself, or an application in Go that
// includes all of concordat.
type Program struct {
	Name string       // of the executable, in help and version
	App  native.Build // nil for concordat itself
	// Erasure says that App has erasable data, which dev then switches on.
	Erasure bool
	// Builtins are the applications that members may switch on.
	Builtins native.Builtins
	// Devices give access to the machine, Kernel has its folders /proc and /sys, and Verifiers
	// verify other nodes. Nil means the real ones. They are for tests with made-up machines: no
	// flag, file or variable sets them.
	Devices   *platform.Devices
	Kernel    fs.FS
	Verifiers evidence.Registry
}

// defaultProgramName is the placeholder for the program's name in help texts.
const defaultProgramName = "concordat"

// app is one invocation of the binary.
type app struct {
	*cmdutil.App
	program Program
	output  string // App.Output, once the command line was parsed
	started bool   // the command line was parsed and the command runs
}

func newApp(std Stdio, env func(string) string) *app {
	return &app{App: &cmdutil.App{Stdio: std, Env: env}, program: Program{Name: defaultProgramName}}
}

// Commands returns the whole command line of concordat, for programs that describe it.
func Commands() *cobra.Command {
	return newApp(Stdio{}, func(string) string { return "" }).rootCmd()
}

// Main runs one command line of concordat and returns its exit code.
func Main(args []string, std Stdio, env func(string) string) int {
	return Program{Name: defaultProgramName}.Main(args, std, env)
}

// Main runs one command line and returns its exit code.
func (p Program) Main(args []string, std Stdio, env func(string) string) int {
	connection.Use(dial.Context) // followers and commands outlast a name server that fails
	std = std.Escaped()
	out := &cmdutil.StickyErrWriter{Writer: std.Out}
	std.Out = out
	a := newApp(std, env)
	defer a.FlushLogs()
	a.program = p
	root := a.rootCmd()
	root.SetArgs(asNodeCommand(args))
	root.SetIn(std.In)
	root.SetOut(std.Out)
	root.SetErr(std.Err)
	executed, err := root.ExecuteC()
	if err == nil {
		err = out.Err()
	}
	if err == nil {
		return exitOK
	}
	if !a.started { // errors of cobra itself are misuse of the command line
		a.Output = findOutputFlag(args)
		err = cmdutil.UsageError(err)
	}
	if errors.Is(err, sandbox.ErrTimeout) {
		err = cmdutil.NotReady(err)
	}
	return a.ReportError(executed.CommandPath(), err)
}

// findOutputFlag looks for --output in a command line that could not be parsed.
func findOutputFlag(args []string) string {
	for i, arg := range args {
		if arg == "--output=json" || arg == "--output" && i+1 < len(args) && args[i+1] == "json" {
			return "json"
		}
	}
	return "text"
}

// asNodeCommand lets the binary replace the executable of a CCF application: `concordat --config
// FILE` means `concordat node --config FILE`.
func asNodeCommand(args []string) []string {
	if len(args) == 0 {
		return args
	}
	switch args[0] {
	case "-c", "--config", "--check", "--log-level", "--config-timeout", "--set":
		return append([]string{"node"}, args...)
	}
	for _, prefix := range []string{"--config=", "--log-level=", "--config-timeout=", "--set="} {
		if len(args[0]) > len(prefix) && args[0][:len(prefix)] == prefix {
			return append([]string{"node"}, args...)
		}
	}
	return args
}

func (a *app) rootCmd() *cobra.Command {
	var version bool
	program := a.program.Name
	long := "Organisations share one service. They need not trust each other, nor the operators of the machines.\n\n" +
		"To try it on this machine, start with `" + program + " dev`.\n" +
		"For a real service, each organisation makes its keys with `init member`. One founds the service with `init service`,\n" +
		"and the others `join` it. Each runs its node with `up`.\n" +
		"For the steps, see " + docref.Cite("DEPLOY.md") + "."
	if a.program.App != nil {
		long += "\n\nThe nodes of this executable serve the application " + program +
			", which is compiled in; everything else is concordat's."
	}
	root := a.groupCmd(program, "A confidential consortium ledger", long,
		"  concordat dev --members 3 js-apps/banking\n"+
			"  concordat init member alice\n"+
			"  concordat init service alice.card bob.card carol.card --address alice.example.com:8000\n"+
			"  concordat join service.invitation --address bob.example.com:8000\n"+
			"  concordat up")
	help := root.RunE
	root.RunE = func(c *cobra.Command, args []string) error {
		if version {
			return a.print(map[string]string{"version": Version}, func(w io.Writer) {
				fmt.Fprintf(w, "concordat %s\n", Version)
			})
		}
		return help(c, args)
	}
	root.SilenceUsage, root.SilenceErrors = true, true
	root.Flags().BoolVarP(&version, "version", "v", false, "print the version")
	root.PersistentFlags().StringVar(&a.Output,
		"output", "text",
		"how to print the result: text or json; id prints only the id of what was made")
	cmdutil.AddPassphraseFlag(root)
	root.PersistentPreRunE = a.prepareCommand
	root.AddCommand(
		a.nodeCmd(), a.devCmd(), a.keygenCmd(), gov.Command(a.App), web.ConsoleCommand(a.App),
		a.encryptKeyCmd(),
		a.appCmd(), model.Command(a.App, gov.ActionCommand(a.App, "set_model")),
		a.callCmd(), a.ledgerCmd(), web.ExploreCommand(a.App),
		a.receiptCmd(), snapshotCommand(a.App), backup.Command(a.App), recovery.Command(a.App),
		attest.Command(a.App), enclaveCommand(a.App), benchCommand(a.App), a.doctorCmd(),
		operate.UpgradeCommand(a.App), follow.Command(a.App), follow.RootsCommand(a.App),
		a.loginCmd(), operate.StatusCommand(a.App), a.versionCmd(), a.registerCmd(), a.proxyCmd(),
	)
	root.SetHelpCommand(helpCmd(root))
	root.SetHelpFunc(printHelp)
	root.AddCommand(founding.InitCommand(a.App, a.program.Builtins))
	root.AddCommand(founding.JoinCommand(a.App), up.Command(a.App), imageCommand(a.App))
	root.AddCommand(disclosure.Command(a.App), kubernetes.Command(a.App),
		systemd.Command(a.App))
	groupCommands(root)
	return root
}

// prepareCommand checks and completes the flags of the command that is about to run.
func (a *app) prepareCommand(c *cobra.Command, args []string) error {
	a.started, a.output = true, a.Output
	liftRestriction(c)
	if err := a.ValidateOutput(c); err != nil {
		return err
	}
	if err := refuseEmptySafeguards(c); err != nil {
		return err
	}
	if err := a.applyProfileAndShortcut(c); err != nil {
		return err
	}
	return a.guardOutputs(c, args)
}

// groupCmd returns a command that only has other commands.
func (a *app) groupCmd(use, short, long, example string,
	commands ...*cobra.Command) *cobra.Command {
	return cmdutil.Group(cobra.Command{Use: use, Short: short, Long: long, Example: example},
		commands...)
}

func helpCmd(root *cobra.Command) *cobra.Command {
	return &cobra.Command{
		Use:     "help [COMMAND]...",
		Short:   "Say what a command does; `help config` lists the keys of a node's configuration",
		Example: "  concordat help gov propose\n  concordat help config",
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 1 && args[0] == "config" {
				var keys strings.Builder
				reference.WriteKeys(&keys)
				out := root.OutOrStdout()
				fmt.Fprint(out, cmdutil.WrapText(keys.String(), helpWidth(out)))
				return nil
			}
			c, rest, err := root.Find(args)
			if err != nil {
				return cmdutil.UsageError(err)
			}
			if len(rest) > 0 {
				return cmdutil.UsageError(cmdutil.UnknownCommand(c, rest[0]))
			}
			return c.Help()
		},
	}
}

// print writes v as JSON, or calls text to write its text form.
func (a *app) print(v any, text func(io.Writer)) error { return a.Print(v, text) }
