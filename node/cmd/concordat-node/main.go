// Command concordat-node is a node and nothing else: it has no other command, no tools and no web
// pages. Enclaves and measured images run it, because their host chooses the arguments.
package main

import (
	"os"

	"concordat/node/run"
)

func main() {
	p := run.Process{Name: "concordat-node", Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv}
	os.Exit(p.Main(os.Args[1:]))
}
