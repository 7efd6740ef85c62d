package cli

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"concordat/node/host/config"
	"concordat/node/host/run"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/cli/operate"
)

func (a *app) nodeCmd() *cobra.Command {
	f := run.DefaultFlags()
	c := &cobra.Command{
		Use:   "node --config FILE",
		Short: "Run a node from CCF 7's configuration file",
		Long: "Reads the JSON configuration of a CCF 7 node (YAML works too) and runs the node until SIGINT, SIGTERM or SIGHUP.\n" +
			"CONCORDAT_* variables and --set override the file, with dots or two underscores between levels. An unknown key is an\n" +
			"error; a key without effect here is named in the log. `concordat --config FILE` is the same.",
		Example: "  concordat node --config config.json\n  CONCORDAT_LEDGER__CHUNK_SIZE=1MB concordat node --config config.json --set ledger.sync=none",
		Args:    exactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			if !f.Check {
				a.DetachLog()
			}
			return a.runNode(c.Context(), a.nodeProcess(), f)
		},
	}
	c.Flags().StringVarP(&f.Config, "config", "c", "", "configuration file")
	c.Flags().StringVar(&f.LogLevel, "log-level", f.LogLevel,
		"trace, debug, info, fail or fatal, or 0 to 4")
	c.Flags().StringArrayVar(&f.Set, "set", nil,
		"override one key, e.g. ledger.chunk_size=1MB; may be repeated")
	c.Flags().StringVar(&f.ConfigTimeout, "config-timeout", f.ConfigTimeout,
		"how long to wait for the file to appear")
	c.Flags().BoolVar(&f.Check, "check", false,
		"only check the configuration, not the files that it names")
	c.AddCommand(operate.ReplaceCommand(a.App), operate.MoveCommand(a.App),
		operate.HandOverCommand(a.App), operate.StandbyCommand(a.App), operate.OpposeCommand(a.App))
	return c
}

// nodeProcess returns this call of the binary as the process of a node.
func (a *app) nodeProcess() *run.Process {
	return &run.Process{
		Name: a.program.Name, App: a.program.App, Builtins: a.program.Builtins, Getenv: a.Env,
		Stdout: a.Out, Stderr: cmdutil.Unescaped(a.Err),
		Devices: a.program.Devices, Kernel: a.program.Kernel, Verifiers: a.program.Verifiers,
	}
}

func (a *app) runNode(ctx context.Context, p *run.Process, f run.Flags) error {
	s, err := p.Load(f)
	if err != nil {
		return err
	}
	if f.Check {
		return a.printValid(s)
	}
	if err := a.guardNodeOutputs(s.Config); err != nil {
		return err
	}
	return p.Serve(ctx, s)
}

// printValid prints that a configuration is valid.
func (a *app) printValid(s *run.Settings) error {
	keys := []string{} // not null, in JSON
	for _, i := range s.IgnoredKeys {
		keys = append(keys, i.Key)
	}
	result := map[string]any{"valid": true, "without_effect": keys, "warnings": s.Config.Warnings()}
	return a.print(result, func(w io.Writer) {
		_ = s.PrintValid(w, a.Err) // Main reports a failed write
	})
}

func (a *app) doctorCmd() *cobra.Command {
	return operate.Doctor{
		App: a.App, Devices: a.program.Devices,
		Config: func(name string, set []string) (*config.Node, error) {
			f := run.DefaultFlags()
			f.Config, f.Set = name, set
			s, err := a.nodeProcess().Load(f)
			if err != nil {
				return nil, err
			}
			return s.Config, nil
		},
	}.Command()
}
