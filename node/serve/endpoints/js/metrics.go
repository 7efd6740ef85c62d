package js

import (
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/node/serve/http/frontend"
)

type metricsResponse struct {
	// of the stored bytecode, for tools that read it; this node executes only what it compiled
	// itself
	Size   int    `json:"bytecode_size"`
	Used   bool   `json:"bytecode_used"`
	Cached int    `json:"max_cached_interpreters"`
	Time   int64  `json:"max_execution_time"`
	Heap   uint64 `json:"max_heap_size"`
	Stack  uint64 `json:"max_stack_size"`
}

// Metrics answers /node/js_metrics. A node that has no ledger yet shows the defaults.
func (a *App) Metrics(c *frontend.Context) (any, error) {
	tx := c.Tx()
	if tx == nil {
		return newMetricsResponse(api.DefaultOptions()), nil
	}
	m := newMetricsResponse(a.Options(c))
	if row, ok := tx.Map(a.cfg.Tables.Options).Get(tables.Z8); ok {
		m.setConfiguredLimits(row)
	}
	tx.Map(a.cfg.Tables.Bytecode).ForEach(func(_, v []byte) bool {
		m.Size += len(v)
		return true
	})
	version, _ := tx.Map(a.cfg.Tables.Engine).Get(tables.Z8)
	m.Used = string(version) == api.EngineVersion
	return m, nil
}

// setConfiguredLimits sets the limits as they are stored, 0 where that means none.
func (m *metricsResponse) setConfiguredLimits(row []byte) {
	if o, err := tables.ParseRuntimeOptions(row); err == nil {
		m.Heap, m.Stack = tables.ClampOption(o.MaxHeapBytes, m.Heap),
			tables.ClampOption(o.MaxStackBytes, m.Stack)
		m.Time = int64(tables.ClampOption(o.MaxExecutionTimeMS, uint64(m.Time)))
	}
}

func newMetricsResponse(o api.Options) metricsResponse {
	return metricsResponse{
		Cached: o.CachedInterpreters, Time: o.Time.Milliseconds(), Heap: o.HeapBytes,
		Stack: o.StackBytes,
	}
}
