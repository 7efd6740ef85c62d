package node

import (
	"fmt"
	"testing"

	"concordat/ledger"
	"concordat/ledger/fixture"
	"concordat/node/config"
)

// The cache of a state of 2 MB grows up to ledger.state_cache_size.
func TestTheSizeOfTheCache(t *testing.T) {
	for size, full := range map[uint64]bool{1 << 20: true, 8 << 20: false, 0: false} {
		c := config.Default()
		c.Ledger.StateCache.Bytes = size
		s := fixture.Must(openState(&Options{Config: &c, Dir: t.TempDir()}, nil, nil))(t)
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
