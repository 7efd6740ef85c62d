package cstack

// Halt is the value with which the rewritten engine panics when it must not go on. A panic of Go
// needs no signal, so it can be recovered in an enclave too. The engine's heap is then of no use.
type Halt string

// The causes of a Halt.
const (
	Overdue Halt = "overdue" // after RequestHalt
	Aborted Halt = "abort()" // QuickJS has found its own state broken
)

// Rewritten reports whether the program has the rewritten engine, whose initialisation sets it.
var Rewritten bool
