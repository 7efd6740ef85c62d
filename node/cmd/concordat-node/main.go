// Command concordat-node is a node and nothing else: it has no other command, no tools and no web
// pages. Enclaves and measured images run it, because their host chooses the arguments.
//
// Build it with the tag nodeonly. Without that it lacks the built-in applications.
package main

import (
	"os"

	"concordat/node/endpoints/native"
	"concordat/node/run"
)

// offered are the applications that members may switch on.
var offered native.Builtins

func main() {
	p := run.Process{
		Name: "concordat-node", Builtins: offered,
		Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv,
	}
	os.Exit(p.Main(os.Args[1:]))
}
