package cli

import (
	"fmt"
	"io"
	"path/filepath"

	"concordat/node/tools/cli/cmdutil"
)

// checkBuiltin refuses a built-in application that the program lacks, or that is not alone.
func (a *app) checkBuiltin(f *devFlags, args []string) error {
	if f.builtin == "" {
		return nil
	}
	if len(args) > 0 || f.noApp {
		return usage("--builtin excludes APP_DIR and --no-app: a service runs one application")
	}
	if _, err := a.program.Builtins.Find(f.builtin); err != nil {
		return usage("--builtin %s: %v", f.builtin, err)
	}
	return nil
}

// writeBuiltinCommands says who may use the built-in application of a sandbox, and how to begin.
func (f *devFlags) writeBuiltinCommands(w io.Writer, url string) {
	cert := filepath.Join(f.workspace, "sandbox_common", "service_cert.pem")
	trust, at := " --service-cert "+cmdutil.ShellQuote(cert), ""
	if cert != filepath.Join(filepath.FromSlash(sandboxFolder), "service_cert.pem") {
		at = trust
	}
	if f.port != defaultDevPort {
		at += " --url " + url
	}
	switch {
	case f.builtin == "transparency":
		fmt.Fprintf(w, "The transparency service began with a policy that admits every signed statement, from anybody. Try:\n"+
			"  concordat register FILE%s\n  concordat receipt verify FILE.cose --file FILE%s\n", at, trust)
	case f.builtin == "ledger" && f.users > 0:
		fmt.Fprintf(w, "The ledger began with user0 as its administrator. Try:\n"+
			"  concordat call /app/transactions --as user0 --data '{\"contents\":\"hello\"}'%s\n"+
			"  concordat call /app/transactions/current --as user0%[1]s\n", at)
	case f.builtin != "":
		fmt.Fprintf(w, "The built-in application %s answers below %s/app.\n", f.builtin, url)
	}
}
