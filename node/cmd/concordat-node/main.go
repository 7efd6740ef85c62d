//go:build nodeonly

// Command concordat-node is a node and nothing else: it has no other command, no tools and no web
// pages. Enclaves and measured images run it, because their host chooses the arguments.
//
// It builds only with the tag nodeonly: without that, its applications would bring the tools along.
package main

import (
	"os"

	"concordat/node/host/builtins"
	"concordat/node/host/run"
)

func main() {
	p := run.Process{
		Name: "concordat-node", Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv,
	}
	for _, b := range builtins.All() {
		p.Builtins = append(p.Builtins, b.Native())
	}
	os.Exit(p.Main(os.Args[1:]))
}
