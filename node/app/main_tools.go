//go:build !nodeonly

package app

import (
	"os"

	"concordat/node/serve/endpoints/native"
	"concordat/node/tools/cli"
)

// runCommandLine runs concordat's whole command line, and returns the exit code.
func runCommandLine(name string, app native.Build, builtins ...native.Builtin) int {
	std := cli.Stdio{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}
	program := cli.Program{Name: name, App: app, Builtins: builtins, Erasure: hasErasableMap.Load()}
	cli.RestrictScripts()
	return program.Main(os.Args[1:], std, os.Getenv)
}
