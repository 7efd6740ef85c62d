//go:build nodeonly

// Command concordat-node is a node and nothing else: it has no other command, no tools and no web
// pages. Enclaves and measured images run it, because their host chooses the arguments.
//
// It builds only with the tag nodeonly: without that, its applications would bring the tools along.
package main

import (
	"concordat/node/app"
	"concordat/node/host/builtins"
)

func main() { app.Offer("concordat-node", builtins.All()...) }
