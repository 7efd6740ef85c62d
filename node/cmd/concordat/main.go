// Command concordat is the whole product in one binary: the replica, the
// development sandbox, and the tools of members, operators and auditors. It is an
// application in Go like any other, with the applications that members may switch on.
package main

import (
	"concordat/node/app"
	"concordat/node/host/builtins"
)

func main() { app.Offer("concordat", builtins.All()...) }
