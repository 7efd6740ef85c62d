// Package tzenv sets TZ to UTC while a program's packages are initialised.
//
// Of the packages whose imports are initialised, Go takes the one whose path sorts first. This one
// imports only syscall, as time does too, and sorts before time. So it runs before every package
// that can read the zone. It must import nothing else.
package tzenv

import "syscall"

var hostValue, hostHasValue = syscall.Getenv("TZ")

func init() { _ = syscall.Setenv("TZ", "UTC") } // only a malformed name or value fails

// Restore gives TZ the host's value again, for the programs that this one starts.
func Restore() {
	if hostHasValue {
		_ = syscall.Setenv("TZ", hostValue)
	} else {
		_ = syscall.Unsetenv("TZ")
	}
}
