//go:build !linux

package doctor

// isClockSynchronised reports that it is unknown, because this system has no call for it.
func isClockSynchronised() (yes, known bool) { return false, false }
