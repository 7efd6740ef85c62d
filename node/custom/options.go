package custom

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger/base/jsondoc"
	"concordat/node/app"
	"concordat/node/app/interior"
)

// RuntimeOptions bound each call of an installed endpoint.
type RuntimeOptions struct {
	LogExceptionDetails    bool   `json:"log_exception_details"`
	MaxCachedInterpreters  uint64 `json:"max_cached_interpreters"`
	MaxExecutionTimeMS     uint64 `json:"max_execution_time_ms"`
	MaxHeapBytes           uint64 `json:"max_heap_bytes"`
	MaxStackBytes          uint64 `json:"max_stack_bytes"`
	ReturnExceptionDetails bool   `json:"return_exception_details"`
}

func defaultRuntimeOptions() RuntimeOptions {
	o := api.DefaultOptions()
	return RuntimeOptions{
		MaxCachedInterpreters: uint64(o.CachedInterpreters),
		MaxExecutionTimeMS:    uint64(o.Time.Milliseconds()),
		MaxHeapBytes:          o.HeapBytes, MaxStackBytes: o.StackBytes,
	}
}

// Options returns the limits in force.
func (r *Registry) Options(c *app.Ctx) (RuntimeOptions, error) {
	o := defaultRuntimeOptions()
	row, ok := interior.Request(c).Tx().Map(r.tables.Options).Get(tables.Z8)
	if !ok {
		return o, nil
	}
	return o, json.Unmarshal(row, &o)
}

// maxOption is the largest integer that is exact in every JSON parser.
const maxOption = 1 << 53

// PatchOptions applies a JSON merge patch (RFC 7396). Members that are null in it get their default
// again.
func (r *Registry) PatchOptions(c *app.Ctx, patch []byte) (RuntimeOptions, error) {
	o, err := r.Options(c)
	if err != nil {
		return o, err
	}
	var members map[string]json.RawMessage
	if err := json.Unmarshal(patch, &members); err != nil || members == nil {
		return o, invalidInputError("The body must be a JSON object of runtime options.")
	}
	numbers := map[string]struct{ at, def *uint64 }{}
	flags := map[string]struct{ at, def *bool }{}
	d := defaultRuntimeOptions()
	numbers["max_cached_interpreters"] = struct{ at, def *uint64 }{
		&o.MaxCachedInterpreters, &d.MaxCachedInterpreters,
	}
	numbers["max_execution_time_ms"] = struct{ at, def *uint64 }{
		&o.MaxExecutionTimeMS, &d.MaxExecutionTimeMS,
	}
	numbers["max_heap_bytes"] = struct{ at, def *uint64 }{&o.MaxHeapBytes, &d.MaxHeapBytes}
	numbers["max_stack_bytes"] = struct{ at, def *uint64 }{&o.MaxStackBytes, &d.MaxStackBytes}
	flags["log_exception_details"] = struct{ at, def *bool }{
		&o.LogExceptionDetails, &d.LogExceptionDetails,
	}
	flags["return_exception_details"] = struct{ at, def *bool }{
		&o.ReturnExceptionDetails, &d.ReturnExceptionDetails,
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		value := members[name]
		if n, ok := numbers[name]; ok {
			if *n.at, ok = parseWholeNumber(value, *n.def); !ok {
				return o, invalidInputError("%s must be a whole number from 0 to 2^53, or null for its default.", name)
			}
			continue
		}
		f, ok := flags[name]
		if !ok {
			known := slices.Sorted(maps.Keys(numbers))
			known = append(known, slices.Sorted(maps.Keys(flags))...)
			return o, invalidInputError("%s is no runtime option: there are %s.", name,
				strings.Join(known, ", "))
		}
		if string(value) == "null" {
			*f.at = *f.def
		} else if json.Unmarshal(value, f.at) != nil {
			return o, invalidInputError("%s must be true, false, or null for its default.", name)
		}
	}
	row, err := jsondoc.MarshalInOrder(o)
	if err != nil {
		return o, err
	}
	interior.Request(c).Tx().Map(r.tables.Options).Put(tables.Z8, row)
	return o, nil
}

func parseWholeNumber(value json.RawMessage, otherwise uint64) (uint64, bool) {
	if string(value) == "null" {
		return otherwise, true
	}
	var n float64
	if json.Unmarshal(value, &n) != nil || n < 0 || n > maxOption || n != math.Trunc(n) {
		return 0, false
	}
	return uint64(n), true
}
