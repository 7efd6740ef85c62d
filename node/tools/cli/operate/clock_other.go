//go:build !linux

package operate

// synchronised knows nothing, because this system has no such question.
func synchronised() (yes, known bool) { return false, false }
