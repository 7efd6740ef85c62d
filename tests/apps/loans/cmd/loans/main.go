// Command loans is a node with the loans application compiled in, and with all of concordat's
// command line.
package main

import (
	"concordat/node/app"
	"concordat/tests/apps/loans"
)

func main() { app.Main("loans", loans.Build) }
