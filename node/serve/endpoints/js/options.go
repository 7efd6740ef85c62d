package js

import (
	"math"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/api"
)

// ParseOptions reads the row of js_runtime_options. If that fails, it returns the defaults with the
// error. For heap and stack, 0 means no limit but the engine's own. For time, 0 means the default,
// since no call may last for ever.
func ParseOptions(row []byte) (api.Options, error) {
	o := api.DefaultOptions()
	stored, err := tables.ParseRuntimeOptions(row)
	if err != nil {
		return o, err
	}
	o.HeapBytes = zeroAsUnlimited(tables.ClampOption(stored.MaxHeapBytes, o.HeapBytes))
	o.StackBytes = zeroAsUnlimited(tables.ClampOption(stored.MaxStackBytes, o.StackBytes))
	if ms := tables.ClampOption(stored.MaxExecutionTimeMS, 0); ms > 0 {
		o.Time = time.Duration(min(ms, math.MaxInt64/uint64(time.Millisecond))) * time.Millisecond
	}
	o.CachedInterpreters = int(min(tables.ClampOption(stored.MaxCachedInterpreters,
		api.DefaultCachedInterpreters), maxCachedInterpreters))
	o.LogDetails, o.ReturnDetails = stored.LogExceptionDetails, stored.ReturnExceptionDetails
	return o, nil
}

// maxCachedInterpreters bounds the interpreters that a proposal can make a node keep.
const maxCachedInterpreters = 1024

func zeroAsUnlimited(limit uint64) uint64 {
	if limit == 0 {
		return math.MaxInt64
	}
	return limit
}
