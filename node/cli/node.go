package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"concordat/node"
	"concordat/node/attest/platform"
	"concordat/node/cli/operate"
	"concordat/node/cli/shell"
	"concordat/node/config"
	"concordat/node/http/frontend"
	"concordat/node/outputs"
)

type nodeFlags struct {
	config, level string
	set           []string
	timeout       string
	check         bool
	// observe is set only for nodes of `concordat dev`. No flag of `concordat node` sets it.
	observe func(*frontend.Context)
}

func (a *app) nodeCmd() *cobra.Command {
	var f nodeFlags
	c := &cobra.Command{
		Use:   "node --config FILE",
		Short: "Run a node from CCF 7's configuration file",
		Long: "Reads the JSON configuration of a CCF 7 node (YAML works too) and runs the node until SIGINT, SIGTERM or SIGHUP.\n" +
			"CONCORDAT_* variables and --set override the file, with dots or two underscores between levels. An unknown key is an\n" +
			"error; a key without effect here is named in the log. `concordat --config FILE` is the same.",
		Example: "  concordat node --config config.json\n  CONCORDAT_LEDGER__CHUNK_SIZE=1MB concordat node --config config.json --set ledger.sync=none",
		Args:    exactArgs(0, "no arguments"),
		RunE:    func(c *cobra.Command, _ []string) error { return a.node(c.Context(), f) },
	}
	c.Flags().StringVarP(&f.config, "config", "c", "", "configuration file")
	c.Flags().StringVar(&f.level, "log-level", "info",
		"trace, debug, info, fail or fatal, or 0 to 4")
	c.Flags().StringArrayVar(&f.set, "set", nil,
		"override one key, e.g. ledger.chunk_size=1MB; may be repeated")
	c.Flags().StringVar(&f.timeout, "config-timeout", "0s",
		"how long to wait for the file to appear")
	c.Flags().BoolVar(&f.check, "check", false,
		"only check the configuration, not the files that it names")
	c.AddCommand(operate.ReplaceCommand(a.App))
	return c
}

// Log levels with CCF's names and numbers.
var levels = map[string]slog.Level{
	"trace": slog.LevelDebug - 4, "debug": slog.LevelDebug, "info": slog.LevelInfo,
	"fail": slog.LevelError, "fatal": slog.LevelError + 4,
	"0": slog.LevelDebug - 4, "1": slog.LevelDebug, "2": slog.LevelInfo, "3": slog.LevelError,
	"4": slog.LevelError + 4,
}

func (a *app) node(ctx context.Context, f nodeFlags) error {
	if f.config == "" {
		return usage("--config is missing: name the configuration file")
	}
	level, ok := levels[strings.ToLower(f.level)]
	if !ok {
		return usage("--log-level %q: want trace, debug, info, fail or fatal", f.level)
	}
	c, idle, err := a.readConfig(f)
	if err != nil {
		return err
	}
	if f.check {
		return a.checked(f.config, idle, c.Warnings())
	}
	book := outputs.NewLog(a.Err)
	defer func() { _ = book.Flush() }()
	log := newLog(book, c.Logging.Format, level)
	for _, i := range idle {
		log.Warn("configuration key has no effect in this version", "key", i.Key, "because", i.Why)
	}
	for _, warning := range c.Warnings() {
		log.Warn(warning)
	}
	return a.runNode(ctx, c, log, f.observe)
}

func (a *app) doctorCmd() *cobra.Command {
	return operate.Program{
		App: a.App, Devices: a.program.Devices,
		Config: func(name string, set []string) (*config.Node, error) {
			c, _, err := a.readConfig(nodeFlags{config: name, set: set, timeout: "0s"})
			return c, err
		},
	}.Command()
}

// checked prints that a configuration is valid. Warnings go to standard error, so that they do not
// disturb scripts that read standard output.
func (a *app) checked(name string, idle []config.Idle, warnings []string) error {
	keys := []string{} // not null, in JSON
	for _, i := range idle {
		keys = append(keys, i.Key)
	}
	return a.print(map[string]any{"valid": true, "without_effect": keys, "warnings": warnings},
		func(w io.Writer) {
			for _, i := range idle {
				fmt.Fprintf(a.Err, "warning: %s has no effect: %s\n", i.Key, i.Why)
			}
			for _, warning := range warnings {
				fmt.Fprintf(a.Err, "warning: %s\n", warning)
			}
			fmt.Fprintf(w, "%s is valid\n", name)
		})
}

// readConfig reads the file, and waits for it as long as the flag says.
func (a *app) readConfig(f nodeFlags) (*config.Node, []config.Idle, error) {
	limit, err := config.ParseDuration(f.timeout)
	if err != nil {
		return nil, nil, usage("--config-timeout: %w", err)
	}
	flags := config.Overrides{}
	for _, pair := range f.set {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, nil, usage("--set %q: want KEY=VALUE", pair)
		}
		flags[key] = value
	}
	for end := time.Now().Add(limit.Duration); ; time.Sleep(100 * time.Millisecond) {
		text, err := os.ReadFile(f.config)
		if err == nil {
			var c *config.Node
			var idle []config.Idle
			if c, idle, err = config.Read(text, config.Environment(os.Environ()),
				flags); err == nil {
				return c, idle, nil
			}
			err = a.forGood(fmt.Errorf("%s: %w", f.config, err))
		}
		if time.Now().After(end) {
			return nil, nil, err
		}
	}
}

func newLog(b *outputs.Log, format string, level slog.Level) *slog.Logger {
	if format == "Json" {
		return slog.New(b.JSON(level))
	}
	return slog.New(b.Text(level))
}

// runNode runs a node until it is told to stop or fails.
func (a *app) runNode(ctx context.Context, c *config.Node, log *slog.Logger,
	observe func(*frontend.Context)) error {
	if os.Getenv("GOGC") == "" && os.Getenv("GOMEMLIMIT") == "" { // those take precedence
		paceGarbage()
	}
	machine, err := a.openPlatform(ctx, c, log)
	if err != nil {
		return err
	}
	if err := a.closeMemory(machine.Kind); err != nil {
		return err
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, shell.EndSignals()...)
	defer signal.Stop(signals)
	n, err := node.Start(node.Options{
		Config: c, Dir: ".", Platform: machine.Provider, Sealer: machine.Sealer,
		Verifiers: a.program.Verifiers, Log: log, Now: time.Now, Random: rand.Reader,
		Version: Version, App: a.program.App,
		Observe: observe,
	})
	if err != nil {
		return a.startError(err)
	}
	log.Info("node started", "node_id", n.ID())
	if err := a.tellManager("READY=1"); err != nil {
		return errors.Join(err, n.Stop())
	}
	if machine.Kind == platform.SGX {
		var stop context.CancelFunc
		ctx, stop = context.WithCancel(ctx)
		defer stop()
		go whenGone(ctx, c.Output.PID, stop)
	}
	cause := waitForEnd(ctx, n, signals, c.IgnoreFirstTerm, log)
	log.Info("node stopping")
	return errors.Join(cause, a.tellManager("STOPPING=1"), n.Stop())
}

func waitForEnd(ctx context.Context, n *node.Node, signals <-chan os.Signal, ignoreFirst bool,
	log *slog.Logger) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-n.Failed():
			return fmt.Errorf("the node cannot go on: %w", err)
		case s := <-signals:
			if s == syscall.SIGTERM && ignoreFirst {
				ignoreFirst = false
				log.Info("first SIGTERM: no longer ready, still serving")
				n.Notice()
				continue
			}
			return nil
		}
	}
}
