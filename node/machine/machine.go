// Package machine makes the program the first process of a machine image.
package machine

// program is where an image has the executable.
const program = "/init"

// The variable that gives a process of the machine its role.
const (
	roleVariable = "concordat_machine"
	roleFirst    = "first"
)
