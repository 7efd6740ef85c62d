// Command logging is a node with the logging application compiled in, and with all of concordat's
// command line.
package main

import (
	"concordat/node/app"
	"concordat/tests/apps/gologging"
)

func main() { app.Main("logging", gologging.Build) }
