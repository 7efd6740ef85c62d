package node

import (
	"fmt"
	"testing"

	"concordat/ledger"
	"concordat/node/host/budget"
	"concordat/node/host/config"
	"concordat/tests/fixture"
)

// The cache of a state of 2 MB grows up to ledger.state_cache_size. Only the default yields to the
// cache's share of the memory.
func TestCacheSize(t *testing.T) {
	const mib = 1 << 20
	for size, full := range map[struct{ configured, share int64 }]bool{
		{mib, 64 * mib}: true, {8 * mib, 64 * mib}: false, {0, 64 * mib}: false,
		{256 * mib, mib}: true, {0, mib}: true, {8 * mib, mib}: false,
	} {
		c := config.Default()
		c.Ledger.StateCache.Bytes = uint64(size.configured)
		n := &Node{
			opts:   Options{Config: &c, Dir: t.TempDir(), Log: fixture.Quiet},
			budget: budget.New(budget.Plan{StateCache: size.share}),
		}
		s := fixture.Must(n.newState())(t)
		tx := s.Begin()
		for i := range 2000 {
			tx.Map("m").Put(fmt.Append(nil, i), make([]byte, 1000))
		}
		s.Apply(ledger.TxID{View: 2, Seqno: 1}, tx.WriteSet())
		tx.Release()
		s.Commit(1)
		fixture.Check(t, s.Flush())
		fixture.Equal(t, s.Stats().CacheBytes <= 1<<20, full, size)
		fixture.Check(t, s.Close())
	}
}
