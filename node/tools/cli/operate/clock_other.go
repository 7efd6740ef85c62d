//go:build !linux

package operate

// isClockSynchronised knows nothing, because this system has no such question.
func isClockSynchronised() (yes, known bool) { return false, false }
