//go:build nodeonly

package app

import (
	"os"

	"concordat/node/host/run"
	"concordat/node/serve/endpoints/native"
)

// runCommandLine runs the command line of concordat-node, and returns the exit code.
func runCommandLine(name string, app native.Build, builtins ...native.Builtin) int {
	p := run.Process{
		Name: name, App: app, Builtins: builtins,
		Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv,
	}
	return p.Main(os.Args[1:])
}
