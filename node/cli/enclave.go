// enclave.go has the commands for building a node for Intel SGX.

package cli

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"concordat/node/attest/device"
	"concordat/node/cli/shell"
)

type enclaveApp struct{ *shell.App }

func enclaveCommand(of *shell.App) *cobra.Command {
	return shell.Group(cobra.Command{
		Use: "enclave", Short: "Build a node for Intel SGX",
		Example: "  concordat enclave lint enclave.json",
	}, enclaveApp{of}.lintCmd())
}

// lintResult is the output of enclave lint.
type lintResult struct {
	Valid    bool             `json:"valid"`
	Memory   int              `json:"protected_memory_mib"`
	Findings []device.Finding `json:"findings"`
}

// errManifest is printed after the findings, which have all details.
var errManifest = errors.New("do not sign a node with this manifest: see the findings")

func (a enclaveApp) lintCmd() *cobra.Command {
	var build device.Build
	c := &cobra.Command{
		Use:   "lint FILE",
		Short: "Check the manifest of an enclave before it is signed",
		Long: "Reads the file from which `ego sign` makes an enclave. It finds settings with which the enclave would not start, or\n" +
			"that would let the host in, and those that are wrong for a node: memory, threads, the folder of the ledger. `make\n" +
			"enclave` runs this check first. Exit code 4 means errors; with warnings alone it is 0.",
		Example: "  concordat enclave lint enclave.json\n  concordat enclave lint enclave.json --large-heap --output json",
		Args:    shell.ExactArgs(1, "the manifest"),
		RunE:    func(_ *cobra.Command, args []string) error { return a.lint(args[0], build) },
	}
	c.Flags().BoolVar(&build.LargeHeap, "large-heap", false,
		"the program is built with the tag ego_largeheap")
	return c
}

func (a enclaveApp) lint(name string, build device.Build) error {
	text, err := a.ReadJSON(name)
	if err != nil {
		return err
	}
	m, err := device.Parse(text)
	if err != nil {
		return shell.Refused(fmt.Errorf("%s: %w", name, err))
	}
	out := lintResult{
		Valid: true, Memory: m.EPC(), Findings: append([]device.Finding{},
			device.Lint(m, build)...),
	}
	for _, f := range out.Findings {
		out.Valid = out.Valid && f.Severity != device.Error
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
		return shell.Refused(errManifest)
	}
	return nil
}
