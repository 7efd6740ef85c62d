//go:build !planted

package runtime

// Outside tests no fault is planted: see planted.go.
type plantedState struct{}

func (plantedState) beforeAllocation(*Isolate) {}

func (i *Isolate) plantFaults() {}
