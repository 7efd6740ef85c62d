// Package run runs one node as a process. It reads the configuration, opens the platform, starts
// the node, and stops it on a signal. `concordat node` and concordat-node both use it.
//
// This package and all that it imports is the trusted code of an enclave, so it imports no tool.
package run

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"

	"concordat/ledger/base/clock"
	"concordat/node"
	"concordat/node/attest"
	"concordat/node/attest/device"
	"concordat/node/attest/platform"
	"concordat/node/host/budget"
	"concordat/node/host/config"
	"concordat/node/host/outputs"
	_ "concordat/node/host/run/utc" // the host's time zone must not reach an application
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/http/frontend"
)

// Version is what the program reports. Between releases it is the next one's, with "-dev".
const Version = "0.8.0-dev"

// Process is a process that runs a node.
type Process struct {
	Name           string       // of the executable, in help texts
	App            native.Build // the application that is compiled in; nil for none
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	// Builtins are the applications that members may switch on.
	Builtins native.Builtins
	// Observe is node.Options.Observe. Only `concordat dev` sets it.
	Observe func(*frontend.Context)
	// Devices give access to the machine, Kernel has its folders /proc and /sys, and Verifiers
	// verify other nodes. Nil means the real ones. They are for tests with made-up machines: no
	// flag, file or variable sets them.
	Devices   *platform.Devices
	Kernel    fs.FS
	Verifiers attest.Registry
}

// Serve runs a node until it is told to stop or fails.
func (p *Process) Serve(ctx context.Context, s *Settings) error {
	if err := s.checkWorkingFolder(); err != nil {
		return p.markPermanent(err)
	}
	out := outputs.Detach(p.Stderr)
	defer out.Flush()
	log := newLogger(out, s.Config.Logging.Format, s.level)
	for _, i := range s.IgnoredKeys {
		level := slog.LevelWarn
		if i.IsForOtherCommand() {
			level = slog.LevelInfo
		}
		log.Log(ctx, level, "configuration key has no effect", "key", i.Key, "because", i.Why)
	}
	for _, warning := range s.Config.Warnings() {
		log.Warn(warning)
	}
	return p.runNode(ctx, s.Config, out, log)
}

func newLogger(out *outputs.Log, format string, level slog.Level) *slog.Logger {
	if format == "Json" {
		return slog.New(out.JSON(level))
	}
	return slog.New(out.Text(level))
}

func (p *Process) runNode(ctx context.Context, c *config.Node, out *outputs.Log,
	log *slog.Logger) error {
	LimitHeap(budget.ProcessPlan())
	limits, err := applyLimits(c, log)
	if err != nil {
		return p.markPermanent(err)
	}
	machine, err := p.openPlatform(ctx, c, log)
	if err != nil {
		return err
	}
	if err := p.keepMemoryOffDisk(machine.Kind); err != nil {
		return err
	}
	if machine.Kind != platform.Virtual {
		log.Info("a crash on this platform prints nothing, and has the exit code 2")
		out.Flush() // so that no write to standard error begins while that is moved
		if err := discardCrashReports(); err != nil {
			return err
		}
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, ShutdownSignals()...)
	defer signal.Stop(signals)
	n, err := startNode(node.Options{
		Config: c, Dir: ".", Platform: machine.Provider, Sealer: machine.Sealer,
		Verifiers: p.Verifiers, Log: log, Now: clock.Wall, Random: rand.Reader,
		Version: Version, App: p.App, Observe: p.Observe, ReadDisk: p.readDisk,
		Builtins: p.Builtins, Limits: limits,
	})
	if err != nil {
		return p.classifyStartError(err)
	}
	log.Info("node started", "node_id", n.ID())
	if err := p.notifyManager("READY=1"); err != nil {
		return errors.Join(err, n.Stop())
	}
	if device.UnderEGo() {
		var stop context.CancelFunc
		ctx, stop = context.WithCancel(ctx)
		defer stop()
		go watchPIDFile(ctx, c.Output.PID, stop)
	}
	cause := (&shutdown{
		node: n, signals: signals, ignoresFirst: c.IgnoreFirstTerm,
		drainTimeout: c.Consensus.DrainTimeout.Duration, log: log,
	}).wait(ctx)
	log.Info("node stopping")
	return errors.Join(requestRestart(".", cause), p.notifyManager("STOPPING=1"), n.Stop())
}

// runningNode is a node, or those that follow each other in one process.
type runningNode interface {
	ID() string
	Failed() <-chan error
	Notice()
	CheckQuorum(context.Context) error
	DeferStop() bool
	Stop() error
}

func startNode(o node.Options) (runningNode, error) {
	if err := addMachineOptions(&o); err != nil {
		return nil, err
	}
	if o.Config.Command.Type == "Auto" {
		return node.StartAuto(o)
	}
	return node.Start(o)
}
