package node

import (
	"concordat/ledger/store"
	"concordat/node/host/config"
)

// This file gives caches and stores their shares of the memory budget.

// cacheSize returns the configured size of a cache. The default yields to the cache's share, so
// that it suits small nodes too. Any other size is the operator's decision.
func (n *Node) cacheSize(key string, configured, byDefault config.Size, share int64) int {
	if configured.Bytes == 0 || configured.Bytes == byDefault.Bytes {
		return int(min(byDefault.Bytes, uint64(share)))
	}
	if configured.Bytes > uint64(share) {
		n.opts.Log.Warn("a cache is larger than its share of the memory budget: under load the node can run out of memory",
			"key", key, "share_mib", share>>20)
	}
	return int(configured.Bytes)
}

func (n *Node) stateCacheSize() int {
	return n.cacheSize("ledger.state_cache_size", n.opts.Config.Ledger.StateCache,
		config.Default().Ledger.StateCache, n.budget.Plan.StateCache)
}

func (n *Node) historyCacheSize() int {
	return n.cacheSize("historical_cache_soft_limit", n.opts.Config.HistoricalLimit,
		config.Default().HistoricalLimit, n.budget.Plan.HistoryCache)
}

// baseOptions returns the sizes of the state's base.
func (n *Node) baseOptions() store.Options {
	p := &n.budget.Plan
	return store.Options{CacheBytes: p.BlockCache, MemTableBytes: uint64(p.MemTable)}
}
