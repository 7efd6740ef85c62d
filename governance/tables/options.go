package tables

import (
	"math"

	"concordat/ledger/base/jsondoc"
)

// RuntimeOptions is the row of JSRuntimeOptions, with the limits of applications' scripts. Numbers
// are stored as proposed, and may be too large for any machine. Nil: not set.
type RuntimeOptions struct {
	LogExceptionDetails    bool     `json:"log_exception_details,omitempty"`
	MaxCachedInterpreters  *float64 `json:"max_cached_interpreters,omitempty"`
	MaxExecutionTimeMS     *float64 `json:"max_execution_time_ms,omitempty"`
	MaxHeapBytes           *float64 `json:"max_heap_bytes,omitempty"`
	MaxStackBytes          *float64 `json:"max_stack_bytes,omitempty"`
	ReturnExceptionDetails bool     `json:"return_exception_details,omitempty"`
}

// ParseRuntimeOptions reads the row. All code that applies these limits uses it.
func ParseRuntimeOptions(row []byte) (RuntimeOptions, error) {
	var o RuntimeOptions
	if err := jsondoc.Unmarshal(row, &o); err != nil {
		return RuntimeOptions{}, err
	}
	for _, n := range []struct {
		name  string
		value *float64
	}{
		{"max_heap_bytes", o.MaxHeapBytes}, {"max_stack_bytes", o.MaxStackBytes},
		{"max_execution_time_ms", o.MaxExecutionTimeMS}, {"max_cached_interpreters", o.MaxCachedInterpreters},
	} {
		if n.value != nil && *n.value < 0 {
			return RuntimeOptions{}, &ValueError{Member: n.name, Problem: "is negative"}
		}
	}
	return o, nil
}

// ClampOption returns a number of RuntimeOptions as an integer that a machine can have, or
// otherwise if it is not set.
func ClampOption(v *float64, otherwise uint64) uint64 {
	switch {
	case v == nil:
		return otherwise
	case *v >= math.MaxInt64:
		return math.MaxInt64
	}
	return uint64(*v)
}
