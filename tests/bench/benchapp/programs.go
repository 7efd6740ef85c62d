package benchapp

import (
	"os"

	"concordat/node"
	"concordat/node/app"
	"concordat/node/app/interior"
	"concordat/node/host/builtins"
	"concordat/tests/apps/gologging"
)

// Values of ProgramVariable.
const (
	Logging  = "logging"  // the sample in Go
	Builtins = "builtins" // the applications that members switch on
)

// withProgram gives a node the applications that ProgramVariable names.
func withProgram(o node.Options) node.Options {
	switch os.Getenv(ProgramVariable) {
	case Logging:
		o.App = app.Build(gologging.Build)
	case Builtins:
		for _, b := range builtins.All() {
			o.Builtins = append(o.Builtins, interior.Builtin(b))
		}
	default:
		o.AppEndpoints, o.App = benchEndpoints(), newHistoricalApp
	}
	return o
}
