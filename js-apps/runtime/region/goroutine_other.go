//go:build !(linux && amd64)

package region

// goroutineStackBytes is needed only where the engine is rewritten.
func goroutineStackBytes() int { return 0 }
