// enclave.go has the commands for building and stopping a node for Intel SGX.

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/retry"
	"concordat/node/host/outputs"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/sgxmanifest"
)

type enclaveApp struct{ *cmdutil.App }

func enclaveCommand(base *cmdutil.App) *cobra.Command {
	return cmdutil.Group(cobra.Command{
		Use: "enclave", Short: "Build and stop a node for Intel SGX",
		Example: "  concordat enclave lint enclave.json",
	}, enclaveApp{base}.lintCmd(), enclaveApp{base}.stopCmd())
}

// lintResult is the output of enclave lint.
type lintResult struct {
	Valid    bool                  `json:"valid"`
	Memory   int                   `json:"protected_memory_mib"`
	Findings []sgxmanifest.Finding `json:"findings"`
}

// errManifest is printed after the findings, which have all details.
var errManifest = errors.New("do not sign a node with this manifest: see the findings")

func (a enclaveApp) lintCmd() *cobra.Command {
	var build sgxmanifest.Build
	c := &cobra.Command{
		Use:   "lint FILE",
		Short: "Check the manifest of an enclave before it is signed",
		Long: "Reads the file from which `ego sign` makes an enclave. It finds settings with which the enclave would not start, or\n" +
			"that would let the host in, and those that are wrong for a node: memory, threads, the folder of the ledger. `make\n" +
			"enclave` runs this check first. Exit code 4 means errors; with warnings alone it is 0.",
		Example: "  concordat enclave lint enclave.json\n  concordat enclave lint enclave.json --large-heap --output json",
		Args:    cmdutil.ExactArgs(1, "the manifest"),
		RunE: func(_ *cobra.Command, args []string) error {
			return a.lintManifest(args[0], build)
		},
	}
	c.Flags().BoolVar(&build.LargeHeap, "large-heap", false,
		"the program is built with the tag ego_largeheap")
	return c
}

func (a enclaveApp) lintManifest(name string, build sgxmanifest.Build) error {
	text, err := a.ReadJSON(name)
	if err != nil {
		return err
	}
	m, err := sgxmanifest.Parse(text)
	if err != nil {
		return cmdutil.Usagef("%s: %w", name, err)
	}
	out := lintResult{
		Valid: true, Memory: m.EPC(), Findings: append([]sgxmanifest.Finding{},
			sgxmanifest.Lint(m, build)...),
	}
	for _, f := range out.Findings {
		out.Valid = out.Valid && f.Severity != sgxmanifest.Error
	}
	if err := a.Print(out, func(w io.Writer) {
		for _, f := range out.Findings {
			fmt.Fprintf(w, "%s: %s: %s\n", f.Severity, f.Key, f.Text)
		}
		if out.Valid {
			fmt.Fprintf(w,
				"%s is fit for a node: the enclave takes %d MiB of protected memory beside its code\n", name, out.Memory)
		}
	}); err != nil {
		return err
	}
	if !out.Valid {
		return cmdutil.Refused(errManifest)
	}
	return nil
}

func (a enclaveApp) stopCmd() *cobra.Command {
	var timeout time.Duration
	c := &cobra.Command{
		Use:   "stop PID_FILE",
		Short: "Stop a node under EGo, and wait until it has stopped",
		Long: "Signals do not reach an enclave: SIGTERM kills it before a primary can hand over. Such a node stops when its PID\n" +
			"file is gone. This command removes the file and waits, for systemd's ExecStop and a pod's preStop. If no node\n" +
			"has the file, there is nothing to stop.",
		Example: "  concordat enclave stop node/node.pid",
		Args:    cmdutil.ExactArgs(1, "the node's PID file"),
		RunE: func(c *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), timeout)
			defer cancel()
			return stopByPIDFile(ctx, args[0])
		},
	}
	c.Flags().DurationVar(&timeout, "timeout", 25*time.Second, "how long to wait for the node")
	// The chart of 0.7.0 passes --wait in a pod's preStop, also after it is given a newer image.
	c.Flags().DurationVar(&timeout, "wait", timeout, "the same as --timeout")
	c.Flag("wait").Hidden = true
	return c
}

const (
	stopPollInterval = 50 * time.Millisecond
	maxPIDFileBytes  = 32
)

// stopByPIDFile removes a node's PID file, and waits for the lock that the node holds on it. The
// process id would not do: it may be that of another container, or be reused.
func stopByPIDFile(ctx context.Context, name string) error {
	f, err := os.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if outputs.TryLock(f) { // the node has ended
		return nil
	}
	text, err := io.ReadAll(io.LimitReader(f, maxPIDFileBytes))
	if err != nil || len(text) == 0 || strings.Trim(string(text), "0123456789") != "" {
		return fmt.Errorf("%s is no PID file: name that of output_files.pid_file", name)
	}
	if err := os.Remove(name); err != nil {
		return err
	}
	for !outputs.TryLock(f) {
		if retry.Sleep(ctx, stopPollInterval) != nil {
			return fmt.Errorf("the node with PID %s has not stopped: if it does not run under EGo, send it SIGTERM", text)
		}
	}
	return nil
}
