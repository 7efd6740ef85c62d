// Command loans is a node with the loans application compiled in, and with all of concordat's
// command line.
package main

import (
	"concordat/node/app"
	"concordat/tests/apps/goloans"
)

func main() { app.Main("loans", goloans.Build) }
