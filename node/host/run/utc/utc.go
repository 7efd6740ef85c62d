// Package utc makes UTC the local time of a program that imports it. So TZ and /etc/localtime,
// which the host chooses, do not reach an application in Go.
//
// It has few imports, so it is initialised before other goroutines read the clock. Package tzenv
// covers the libraries of an application that are initialised earlier still.
package utc

import (
	"time"

	"concordat/node/host/run/utc/tzenv"
)

func init() {
	_ = time.Local.String() // loads the zone while TZ is UTC: a library may have kept the pointer
	time.Local = time.UTC
	tzenv.Restore()
}
