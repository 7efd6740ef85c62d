package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/develop/dev"
	"concordat/node/tools/develop/sandbox"
)

type devJoinFlags struct {
	note             cmdutil.NoteFlags
	workspace, delay string
	enclave          string
	replaces, port   int
}

func (a *app) devJoinCmd() *cobra.Command {
	var f devJoinFlags
	c := &cobra.Command{
		Use:   "join",
		Short: "Run one more node of a service that `concordat dev` started",
		Long: "Writes a configuration with the command Join into the next free folder WORKSPACE/sandbox_K, runs the node, and writes the proposal\n" +
			"by which members let it in, WORKSPACE/sandbox_K/trust.json. With --replaces the same proposal removes a node, dead or alive.\n" +
			"Once it is accepted the node takes part; it runs until interrupted.",
		Example: "  concordat dev join --replaces 1\n" +
			"  concordat gov propose workspace/sandbox_3/trust.json --vote --member-cert …/member0_cert.pem --member-key …/member0_privk.pem",
		Args: exactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error { return a.runDevJoin(c.Context(), f) },
	}
	c.Flags().StringVar(&f.workspace, "workspace", "workspace", "workspace of the running service")
	c.Flags().IntVar(&f.replaces, "replaces", -1,
		"number K of the node that it replaces, as in the folder sandbox_K")
	c.Flags().IntVar(&f.port, "http-port", 0, "port to serve at; 0 lets the system choose")
	c.Flags().StringVar(&f.delay, "signature-delay", "1000ms",
		"longest time between a write and the signature that covers it")
	f.note.AddFlags(c)
	c.Flags().StringVar(&f.enclave, "enclave", "", enclaveUsage)
	return c
}

func (f *devJoinFlags) validate() error {
	if f.replaces < -1 {
		return usage("--replaces %d: want the number of a node, as in the name of its folder sandbox_K",
			f.replaces)
	}
	if f.port < 0 || f.port > math.MaxUint16 {
		return usage("--http-port %d: want 0 to %d", f.port, math.MaxUint16)
	}
	return nil
}

func (a *app) runDevJoin(ctx context.Context, f devJoinFlags) error {
	if err := f.validate(); err != nil {
		return err
	}
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	a.DetachOutput()
	ctx, stop := signal.NotifyContext(ctx, cmdutil.StopSignals()...)
	defer stop()
	l := dev.NewLive(a.Err, false, "")
	defer l.Close()
	enclave, err := findEnclave(f.enclave, l)
	if err != nil {
		return err
	}
	j, err := sandbox.Join(ctx, sandbox.JoinOptions{
		Workspace: f.workspace, Replaces: f.replaces, Port: f.port, Delay: f.delay, Binary: binary,
		Enclave: enclave, Progress: l.Remark, Observe: l.ConsumeEvents,
		Note: f.note.WithTitle("Add a node to the sandbox"),
	})
	if ctx.Err() != nil && j == nil {
		l.Remark("stopped before the node could ask to join")
		return nil
	}
	if err != nil {
		return err
	}
	if err := a.printJoining(f, j); err != nil {
		return errors.Join(err, j.Stop())
	}
	if err := j.AwaitPartOfNetwork(ctx); err != nil {
		if ctx.Err() != nil {
			err = nil // interrupted before members decided
		}
		return errors.Join(err, j.Stop())
	}
	l.Remark("node %d is part of the service", j.Index)
	select {
	case <-ctx.Done():
		l.Remark("stopping")
	case <-j.Exited():
		l.Remark("node %d exited: %s", j.Index, describeExit(j.Err()))
		return j.Err()
	}
	return j.Stop()
}

func (a *app) printJoining(f devJoinFlags, j *sandbox.Joiner) error {
	common := cmdutil.ShellQuote(filepath.Join(f.workspace, "sandbox_common"))
	propose := fmt.Sprintf("concordat gov propose %s --vote --url %s --service-cert %s/service_cert.pem --member-cert %s/member0_cert.pem --member-key %s/member0_privk.pem",
		cmdutil.ShellQuote(j.Proposal), j.Via, common, common, common)
	result := map[string]any{
		"url": j.URL, "pid": j.PID(), "node_id": j.ID, "proposal": j.Proposal, "propose": propose,
	}
	return a.print(result, func(w io.Writer) {
		fmt.Fprintf(w,
			"Node %d, PID %d, at %s asks to join. Members let it in:\n  %s\nStop it with Ctrl-C.\n",
			j.Index, j.PID(), j.URL, propose)
	})
}
