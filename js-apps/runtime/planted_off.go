//go:build !planted

package runtime

// plantFaults does nothing outside tests: see planted.go.
func (i *Isolate) plantFaults() {}
